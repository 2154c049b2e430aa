# Three programs of doctest cases: for the Raft protocol and the state machine, for Raft's disk and network, and for the server.
# tests/run counts their cases; `meson test` runs them too.
# Files without test cases come last: when files are joined, their private names are visible to those that follow.
test_files = {
  # Only these run long enough to be worth optimizing. More of it takes longer than it saves.
  'busy': files(
    'scenario/chaos_scenarios.cc',
    'scenario/lease_chaos.cc',
    'scenario/link_graph_scenarios.cc',
    'scenario/membership_chaos_scenarios.cc',
    'unit/fsm/etcd_model_test.cc',
    'unit/fsm/state_machine_model_test.cc',
    'support/budget_model.cc',
    'support/core_cluster.cc',
    'support/core_cluster_checks.cc',
    'support/core_cluster_snapshots.cc',
    'support/etcd_draw.cc',
    'support/etcd_model.cc',
    'support/link_graph.cc',
    'support/model_conditions.cc',
    'support/model_text.cc',
    'support/value_model.cc',
  ),
  'core': files(
    'scenario/disk_scenarios.cc',
    'scenario/election_scenarios.cc',
    'scenario/history_scenarios.cc',
    'scenario/learner_scenarios.cc',
    'scenario/lease_scenarios.cc',
    'scenario/membership_leader_scenarios.cc',
    'scenario/membership_scenarios.cc',
    'scenario/nonsense_scenarios.cc',
    'scenario/paper_figures.cc',
    'scenario/read_scenarios.cc',
    'scenario/replication_scenarios.cc',
    'scenario/shared_heartbeat_scenarios.cc',
    'scenario/snapshot_log_scenarios.cc',
    'scenario/snapshot_scenarios.cc',
    'scenario/transfer_scenarios.cc',
    'scenario/vote_scenarios.cc',
    'unit/fsm/added_ttl_test.cc',
    'unit/fsm/catalog_test.cc',
    'unit/fsm/command_test.cc',
    'unit/fsm/comment_test.cc',
    'unit/fsm/etcd_test.cc',
    'unit/fsm/plain_put_test.cc',
    'unit/fsm/expiry_and_access_test.cc',
    'unit/fsm/forget_test.cc',
    'unit/fsm/freeze_test.cc',
    'unit/fsm/fsm_proto_test.cc',
    'unit/fsm/history_test.cc',
    'unit/fsm/idempotency_test.cc',
    'unit/fsm/large_transaction_test.cc',
    'unit/fsm/name_hash_test.cc',
    'unit/fsm/name_range_test.cc',
    'unit/fsm/name_test.cc',
    'unit/fsm/list_test.cc',
    'unit/fsm/quota_test.cc',
    'unit/fsm/rights_test.cc',
    'unit/fsm/search_test.cc',
    'unit/fsm/shares_test.cc',
    'unit/fsm/snapshot_test.cc',
    'unit/fsm/snapshot_validation_test.cc',
    'unit/fsm/state_machine_test.cc',
    'unit/fsm/stored_values_test.cc',
    'unit/fsm/tokens_test.cc',
    'unit/fsm/claims_test.cc',
    'unit/fsm/transaction_names_test.cc',
    'unit/fsm/transaction_test.cc',
    'unit/fsm/user_rights_test.cc',
    'unit/fsm/users_test.cc',
    'unit/fsm/write_engine_test.cc',
    'unit/raft/cluster_clock_test.cc',
    'unit/raft/configuration_change_test.cc',
    'unit/raft/configuration_log_test.cc',
    'unit/raft/configuration_test.cc',
    'unit/raft/core_options_test.cc',
    'unit/raft/link_graph_test.cc',
    'unit/raft/log_test.cc',
    'unit/raft/node_test.cc',
    'unit/raft/progress_test.cc',
    'unit/raft/quorum_test.cc',
    'unit/raft/read_lease_test.cc',
  ),
  'raft_io': files(
    'unit/raft/codec_test.cc',
    'unit/raft/data_directory_test.cc',
    'unit/raft/disk_thread_test.cc',
    'unit/raft/file_system_test.cc',
    'unit/raft/handshake_test.cc',
    'unit/raft/outbox_test.cc',
    'unit/raft/recovered_log_test.cc',
    'unit/raft/snapshot_fault_test.cc',
    'unit/raft/snapshot_format_test.cc',
    'unit/raft/snapshot_store_test.cc',
    'unit/raft/job_thread_test.cc',
    'unit/raft/tcp_transport_test.cc',
    'unit/raft/tls_test.cc',
    'unit/raft/tls_output_test.cc',
    'unit/raft/transport_members_test.cc',
    'unit/raft/transport_tls_test.cc',
    'unit/raft/wal_corruption_test.cc',
    'unit/raft/wal_entry_reader_test.cc',
    'unit/raft/wal_format_test.cc',
    'unit/raft/wal_full_disk_test.cc',
    'unit/raft/wal_repair_test.cc',
    'unit/raft/wal_recovery_test.cc',
    'unit/raft/wal_test.cc',
    'support/memory_file_system.cc',
    'support/test_ca.cc',
  ),
  'node': files(
    'unit/server/base/address_test.cc',
    'unit/server/base/append_test.cc',
    'unit/server/base/byte_size_test.cc',
    'unit/server/base/duration_test.cc',
    'unit/server/base/machine_test.cc',
    'unit/server/base/moment_test.cc',
    'unit/server/base/percent_test.cc',
    'unit/server/base/token_text_test.cc',
    'unit/server/client/client_follow_test.cc',
    'unit/server/client/client_test.cc',
    'unit/server/client/export_defaults_test.cc',
    'unit/server/client/file_batch_test.cc',
    'unit/server/client/http_client_test.cc',
    'unit/server/client/import_test.cc',
    'unit/server/client/json_test.cc',
    'unit/server/client/tool_options_test.cc',
    'unit/server/connections/allowed_origins_test.cc',
    'unit/server/connections/answer_memory_test.cc',
    'unit/server/connections/chunked_body_test.cc',
    'unit/server/connections/connection_test.cc',
    'unit/server/connections/gateway_test.cc',
    'unit/server/connections/json_body_test.cc',
    'unit/server/connections/problem_test.cc',
    'unit/server/connections/request_gate_test.cc',
    'unit/server/connections/request_trace_test.cc',
    'unit/server/connections/stream_output_test.cc',
    'unit/server/connections/taking_turns_test.cc',
    'unit/server/connections/websocket_rules_test.cc',
    'unit/server/connections/websocket_session_test.cc',
    'unit/server/etcd/etcd_watch_test.cc',
    'unit/server/gateway/access_test.cc',
    'unit/server/gateway/dashboard_page_test.cc',
    'unit/server/gateway/download_test.cc',
    'unit/server/gateway/http_session_test.cc',
    'unit/server/gateway/response_batch_test.cc',
    'unit/server/gateway/http_stream_session_test.cc',
    'unit/server/gateway/http_wait_test.cc',
    'unit/server/gateway/members_api_test.cc',
    'unit/server/gateway/precondition_test.cc',
    'unit/server/gateway/router_test.cc',
    'unit/server/gateway/stream_message_test.cc',
    'unit/server/gateway/stream_multiplexer_test.cc',
    'unit/server/gateway/plain_subscribe_test.cc',
    'unit/server/gateway/stream_transport_test.cc',
    'unit/server/gateway/token_api_test.cc',
    'unit/server/gateway/transaction_api_test.cc',
    'unit/server/gateway/value_api_test.cc',
    'unit/server/gateway/value_json_test.cc',
    'unit/server/history/history_index_test.cc',
    'unit/server/history/history_sources_test.cc',
    'unit/server/history/history_test.cc',
    'unit/server/history/history_timeline_test.cc',
    'unit/server/history/marks_test.cc',
    'unit/server/history/value_fields_test.cc',
    'unit/server/identity/identity_test.cc',
    'unit/server/node/disk_plan_test.cc',
    'unit/server/node/hand_over_test.cc',
    'unit/server/node/large_message_test.cc',
    'unit/server/node/leader_balancer_test.cc',
    'unit/server/node/link_probe_test.cc',
    'unit/server/node/membership_requests_test.cc',
    'unit/server/node/membership_test.cc',
    'unit/server/node/node_health_test.cc',
    'unit/server/node/position_exchange_test.cc',
    'unit/server/node/postponed_ticks_test.cc',
    'unit/server/node/stalled_disk_test.cc',
    'unit/server/node/store_creator_test.cc',
    'unit/server/observe/access_log_test.cc',
    'unit/server/observe/logging_test.cc',
    'unit/server/observe/metrics_history_test.cc',
    'unit/server/observe/metrics_test.cc',
    'unit/server/plan/undo_test.cc',
    'unit/server/program/client_limits_test.cc',
    'unit/server/program/initial_cluster_test.cc',
    'unit/server/program/join_test.cc',
    'unit/server/program/node_data_test.cc',
    'unit/server/program/option_values_test.cc',
    'unit/server/program/options_test.cc',
    'unit/server/program/tick_schedule_test.cc',
    'unit/server/service/budget_test.cc',
    'unit/server/service/catch_up_test.cc',
    'unit/server/service/gateway_port_test.cc',
    'unit/server/service/password_queue_test.cc',
    'unit/server/service/service_test.cc',
    'unit/server/service/stream_hub_test.cc',
    'unit/server/service/stream_queues_test.cc',
    'unit/server/service/topic_test.cc',
    'unit/server/store/backup_service_test.cc',
    'unit/server/store/cluster_version_test.cc',
    'unit/server/store/etcd_reads_test.cc',
    'unit/server/store/gathering_test.cc',
    'unit/server/store/data_reserve_test.cc',
    'unit/server/store/log_memory_test.cc',
    'unit/server/store/procedure_test.cc',
    'unit/server/store/read_queue_test.cc',
    'unit/server/store/read_service_test.cc',
    'unit/server/store/replica_access_test.cc',
    'unit/server/store/replica_test.cc',
    'unit/server/store/semaphore_test.cc',
    'unit/server/store/snapshot_service_test.cc',
    'unit/server/store/state_lender_test.cc',
    'unit/server/store/wait_queue_test.cc',
    'unit/server/store/waiting_writes_test.cc',
    'unit/server/store/write_fairness_test.cc',
    'unit/server/store/write_pacing_test.cc',
    'unit/server/store/write_queue_test.cc',
    'unit/server/store/write_time_test.cc',
    'unit/server/tools/dump_test.cc',
    'unit/server/tools/etcd_snapshot_test.cc',
    'unit/server/tools/recover_test.cc',
    'unit/server/tools/restore_test.cc',
    'unit/server/tools/round_trip_test.cc',
    'unit/server/tools/shared_lock_test.cc',
    'unit/server/tools/verify_test.cc',
    'support/local_connection.cc',
    'support/machine_node.cc',
    'support/memory_file_system.cc',
    'unit/server/support/api_harness.cc',
  ),
}

# Optimized builds compile many test files as one, which is much faster from scratch. Builds for debugging compile each
# file alone, which is faster after a change.
test_sources = test_files
are_tests_joined = get_option('unity') == 'on' and get_option('optimization') not in ['plain', '0']
if are_tests_joined
  join_tests = find_program('join_tests.py')
  files_per_unit_max = 64
  foreach name, all : test_files
    units = []
    unit_count = (all.length() + files_per_unit_max - 1) / files_per_unit_max
    files_per_unit = (all.length() + unit_count - 1) / unit_count
    foreach first : range(0, all.length(), files_per_unit)
      inputs = []
      foreach position : range(first, first + files_per_unit)
        inputs += position < all.length() ? all[position] : []
      endforeach
      units += custom_target(
        input: inputs,
        output: '@0@_tests_@1@.cc'.format(name, units.length()),
        command: [join_tests, '@OUTPUT@', '@INPUT@'],
      )
    endforeach
    test_sources += {name: units}
  endforeach
endif

# With fast asserts, an exception in a CHECK fails and ends the test case.
test_arguments = ['-DDOCTEST_CONFIG_SUPER_FAST_ASSERTS', pch_arguments]

# Each is compiled once for all programs.
doctest_mains = {}
foreach name, dependencies : {'main': [doctest], 'node_main': [doctest, spdlog]}
  library = static_library(
    'doctest_' + name,
    'unit' / name + '.cc',
    dependencies: dependencies,
    override_options: ['optimization=0', 'unity=off'],
  )
  doctest_mains += {name: declare_dependency(link_whole: library, dependencies: dependencies)}
endforeach

core_group = {'main': 'main', 'dependencies': [raft_core, fsm, doctest], 'header': 'support/precompiled_core.h'}
test_groups = {
  # The program's own code is as it is shipped; optimizing what calls it usually only takes time.
  'busy': core_group + {'optimization': '1'},
  'core': core_group,
  'raft_io': {'main': 'node_main', 'dependencies': [raft_io, doctest]},
  'node': {'main': 'node_main', 'dependencies': [server, doctest], 'header': 'support/precompiled.h'},
}
test_libraries = {}
foreach name, group : test_groups
  options = {'cpp_args': test_arguments, 'dependencies': group['dependencies']}
  # Precompiling pays only for several units.
  if 'header' in group and test_sources[name].length() > 1
    options += {'cpp_pch': group['header']}
  endif
  library = static_library(
    name + '_test_cases',
    test_sources[name],
    extra_files: test_files[name],
    override_options: ['optimization=' + group.get('optimization', '0'), 'unity=off'],
    kwargs: options,
  )
  test_libraries += {name: library}
endforeach

test_programs = {
  'core': {'tier': 'quick', 'groups': ['busy', 'core'], 'tested': [raft_core_library, fsm_library, proto_library]},
  'raft_io': {'tier': 'quick', 'groups': ['raft_io'], 'tested': [raft_io_library, raft_core_library, proto_library]},
  'node': {
    'tier': 'regular',
    'groups': ['node'],
    'tested': [hot_library, raft_io_library, raft_core_library, fsm_library, proto_library, cold_library],
  },
}
foreach name, program : test_programs
  dependencies = [test_groups[name]['dependencies'], doctest_mains[test_groups[name]['main']]]
  # The linker keeps the first copy of each template. If that were the tests' own, nothing would run optimized.
  libraries = is_release ? program['tested'] : []
  case_objects = {}
  support_objects = []
  foreach group : program['groups']
    libraries += test_libraries[group]
    foreach file : are_tests_joined ? [] : test_files[group]
      folder = import('fs').name(import('fs').parent(file))
      if folder == 'support'
        support_objects += test_libraries[group].extract_objects(file)
      else
        case_objects += {folder + '-' + import('fs').stem(file): test_libraries[group].extract_objects(file)}
      endif
    endforeach
  endforeach
  linked = executable(name + '_tests', link_whole: libraries, dependencies: dependencies)
  test(name + '_tests', linked, suite: program['tier'], timeout: 300)
  # For tests/one.
  foreach label, object : case_objects
    executable('one-' + label, objects: [object, support_objects], dependencies: dependencies, build_by_default: false)
  endforeach
endforeach

# The load of tests/bench/etcd_api.
executable('small_calls', 'bench/small_calls.cc', build_by_default: false)

# The subscribers of tests/bench/websockets.
executable('websocket_load', 'bench/websocket_load.cc', dependencies: openssl, build_by_default: false)

# The upper bound in tests/bench/compare.
executable('skeleton', 'bench/skeleton.cc', dependencies: threads, build_by_default: false)

# For the nemesis, which changes the clocks of nodes.
shared_library('shifted_clock', 'nemesis/shifted_clock.cc')
# For tests of file systems that don't count their space.
shared_library('odd_statvfs', 'support/odd_statvfs.cc')
shared_library('slow_sync', 'bench/slow_sync.cc', build_by_default: false)

subdir('checker')
subdir('scripts')
subdir('sim')
subdir('fuzz')

test('structure', find_program('check_structure'))
