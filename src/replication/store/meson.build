# The replicated state machine: sessions, key-value data and event streams.
store_src = files('apply.c', 'archive.c', 'blob.c', 'bucket.c', 'chunk.c', 'command.c',
  'command_encode.c', 'command_stamp.c', 'commands.c', 'commands_parts.c',
  'commands_upload.c', 'content.c', 'dedup_table.c', 'digest_checkpoint.c', 'draft.c', 'expiry.c',
  'expendable.c', 'kinds.c', 'lifetime.c', 'load.c', 'manifest.c', 'principals.c',
  'query.c', 'chunk_reader.c', 'release.c', 'result.c', 'retry.c', 'sequence.c', 'session.c',
  'session_id.c', 'session_parts.c', 'session_snapshot.c', 'snapshot.c', 'store.c', 'stream.c',
  'table_changes.c', 'upload.c', 'watch.c')
store_deps = [base_dep, xxhash_dep]
store_lib = static_library('erlmcp_store', store_src, dependencies: store_deps, kwargs: module_args)
store_dep = declare_dependency(link_with: store_lib, dependencies: store_deps,
  include_directories: src_inc)
