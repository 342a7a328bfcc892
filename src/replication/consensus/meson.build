# The libraft adapter: log storage, snapshots and transport.
consensus_src = files('aio_interpose.c', 'aio_reaper.c', 'blocks.c', 'change.c', 'chunk_disk.c',
  'chunks.c', 'commit_checkpoint.c', 'commit_checkpoint_format.c', 'consensus.c', 'copy.c',
  'crc.c', 'dispute.c',
  'disk_format.c', 'entry_index.c', 'fetch.c', 'fsm.c', 'heap.c', 'internal.c', 'log_verify.c', 'log_writer.c',
  'metadata_checksum.c', 'outbox.c', 'raft_io.c', 'receive.c', 'section.c', 'segment.c', 'send_window.c',
  'snapshotter.c', 'storage.c', 'storage_chunks.c', 'storage_checkpoint.c', 'storage_offline.c',
  'snapshot_record.c', 'tick.c', 'timer.c', 'validate.c', 'wire.c', 'wire_chunk.c')
consensus_deps = [base_dep, os_dep, store_dep, cluster_dep, raft_dep, uv_dep, threads_dep]
consensus_lib = static_library('erlmcp_consensus', consensus_src, dependencies: consensus_deps,
  kwargs: module_args)
# libraft gets its checksum from crc.c.
consensus_dep = declare_dependency(link_with: consensus_lib, dependencies: consensus_deps,
  include_directories: src_inc, link_args: '-Wl,--wrap=byteCrc32')
