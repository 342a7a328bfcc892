# Simulator tests (doc/internals/testing.md). The schedules in kept/ are regression tests.
# With sanitizers they take minutes, so CI runs them on the release build.
sanitized = get_option('b_sanitize') != 'none'
kept_suite = [sanitized ? 'area-simulator' : 'sim', 'ci-simulator']
foreach name : [
  'answer-while-promoted', 'catalog-loads', 'claimed-and-left', 'claims-while-fenced',
  'canceled-join', 'competing-placements', 'distant-five', 'distant-leave', 'distant-one',
  'distant-placement', 'distant-session', 'state-after-error', 'sessionless-attempts',
  'corrupt-entry', 'corrupt-term', 'deletes-without-quorum', 'dies-after-commit', 'disk-hangs',
  'disk-hangs-twice', 'cluster-owner-isolated', 'cluster-owner-loses-leader',
  'cluster-owner-cut-as-node-rejoins', 'cluster-owner-drains', 'abandoned-uploads',
  'cluster-owner-cut-as-node-joins', 'growth-first-node-replaced', 'growth-removed-member-runs',
  'fetch-outlived', 'flood', 'flood-in-turn', 'flood-two-nodes', 'follower-cut-from-leader',
  'forwarded-twice', 'forwarding-flaps', 'lagging-successor', 'late-results',
  'learner-cannot-vote', 'left-behind', 'logins', 'memory-moves', 'new-owners', 'newcomer-leads',
  'no-faults', 'older-release', 'only-voter-power', 'only-voter-stop', 'orphaned-tasks',
  'overtaken-announcement', 'owner-drops-call', 'session-awaits-probe', 'session-unreachable',
  'partial-partitions', 'power-while-appends-wait', 'proxied-resets', 'refused-second-sending',
  'retries-across-splits', 'revocations', 'slow-relay', 'snapshot-configuration', 'snapshot-lost',
  'spare-left', 'standby-leads', 'stop-across-healing', 'successor-abstains', 'table-clocks',
  'lost-segments', 'rollback-in-outage', 'rollback-erases-vote', 'seeds-replaced',
  'keyed-begin-in-doubt', 'stall-in-flood', 'stalled-owner', 'stalled-owner-begin',
  'removed-during-input', 'subscriptions-backoff', 'subscriptions-reset', 'transfer-to-syncing',
  'subscriptions-outage', 'transfer-to-cut-node', 'cluster-owner-cut-as-node-syncs',
  'transfers', 'transfers-slow-disks', 'upstreams-cluster', 'upstreams-fail', 'policy-hook',
  'upstreams-flap',
  'upstreams-http', 'upstreams-lagging-owner', 'wipe-and-split', 'minority-shuts-down',
  'syncing-unknown-keys', 'distant-catch-up', 'stalled-only-voter', 'lossy-follower',
  'syncing-waits-add-up', 'syncing-two-snapshots', 'repeats-overtake-delivery',
  'note-repeated', 'growth-lease', 'growth-old-copy', 'growth-old-copy-beside-empty-node',
  'growth-old-copy-recovered', 'growth-old-copy-disputed']
  test('kept ' + name, sim_exe, args: ['--plan', files('kept/' + name + '.plan')], suite: kept_suite, timeout: 120)
endforeach
# Several seeds, because any change in timing affects which of them restart a call during an elicitation.
test('kept tools-diverge', sim_exe, args: ['--plan', files('kept/tools-diverge.plan'), '--seed', '13', '--seeds', '4'],
  suite: kept_suite, timeout: 240)
foreach name : ['budget-principal', 'budget-session', 'budget-store', 'journals-left', 'long-calls']
  test('kept ' + name, sim_exe, args: ['--plan', files('kept/' + name + '.plan')], suite: kept_suite, timeout: 300)
endforeach
foreach seed : ['29', '68'] # a mutating and a read-only call
  test('kept fenced-but-reachable ' + seed, sim_exe, args: ['--plan', files('kept/fenced-but-reachable.plan'), '--seed', seed],
    suite: kept_suite, timeout: 120)
endforeach
foreach name : ['conflict-compacted', 'conflict-short']
  test('kept ' + name, sim_exe, args: ['--plan', files('kept/' + name + '.plan')], suite: kept_suite, timeout: 240)
endforeach
test('kept revisions', sim_exe, args: ['--plan', files('kept/revisions.plan')], suite: kept_suite, timeout: 240)
# Only some seeds have a call that follows a first write closely enough.
foreach name : ['homes-first-writes']
  test('kept ' + name, sim_exe, args: ['--plan', files('kept/' + name + '.plan'), '--seeds', '12'], suite: kept_suite, timeout: 240)
endforeach
foreach name : ['denials', 'denials-slow', 'lost-responses', 'homes-handover', 'homes-lost']
  test('kept ' + name, sim_exe, args: ['--plan', files('kept/' + name + '.plan'), '--seeds', '3'], suite: kept_suite, timeout: 240)
endforeach
# Only some seeds have a claim that loses a race, or a resend that finds its own stream record.
foreach name : ['reissues']
  test('kept ' + name, sim_exe, args: ['--plan', files('kept/' + name + '.plan'), '--seeds', '6'], suite: kept_suite, timeout: 600)
endforeach
# Only some seeds have a call that is declined in two fences.
foreach name : ['cluster-owner-flaps']
  test('kept ' + name, sim_exe, args: ['--plan', files('kept/' + name + '.plan'), '--seeds', '8'], suite: kept_suite, timeout: 240)
endforeach
test('kept grants', sim_exe, args: ['--plan', files('kept/grants.plan'), '--seeds', '2'], suite: kept_suite, timeout: 120)
test('kept rolling-restart', sim_exe, args: ['--plan', files('kept/rolling-restart.plan'), '--seeds', '2'],
  suite: kept_suite, timeout: 240)
test('kept subscriptions', sim_exe, args: ['--plan', files('kept/subscriptions.plan')], suite: kept_suite, timeout: 240)
test('same seed, same run', find_program('same.sh'), args: sim_exe, suite: long_suites, timeout: 120)
# Seeds 1 to 40 run with sanitizers, and 101 to 200 without. To keep `make test` short, it leaves all
# but the first 4 to CI, which leaves 17 to 40 to the release tests. Each range is: first seed, count, suites.
release_suites = ['area-simulator', 'release-seeds']
seed_ranges = [[1, 4, 'sim'], [5, 12, long_suites], [17, 12, release_suites], [29, 12, release_suites]]
if not sanitized
  seed_ranges = [[101, 50, ['sim', 'ci-simulator']], [151, 50, ['sim', 'ci-simulator']]]
endif
foreach seeds : seed_ranges
  test('seeds from @0@'.format(seeds[0]), sim_exe, suite: seeds[2], timeout: 600,
    args: ['--seed', seeds[0].to_string(), '--seeds', seeds[1].to_string()])
endforeach
test('disk', executable('test_disk', 'test_disk.c', dependencies: [disk_dep, cmocka_dep], include_directories: test_inc),
  suite: ['sim', 'unit'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
test('plan', executable('test_plan', 'test_plan.c', dependencies: [sim_dep, config_dep, cmocka_dep], include_directories: test_inc),
  suite: ['sim', 'unit'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
test('outcome', executable('test_outcome', 'test_outcome.c', dependencies: [sim_dep, cmocka_dep], include_directories: test_inc),
  workdir: meson.project_source_root(), suite: ['sim', 'unit'], protocol: 'tap', env: ['CMOCKA_MESSAGE_OUTPUT=TAP'])
test('clients are linearizable', find_program('history.sh'), args: [sim_exe, lincheck_exe], suite: 'sim', timeout: 120)
