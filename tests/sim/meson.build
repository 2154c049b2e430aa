# The deterministic simulation: the whole node on a virtual clock, network and disk.
sim_library = static_library(
  'cairn_sim',
  files(
    '../support/budget_model.cc',
    '../support/etcd_draw.cc',
    '../support/etcd_model.cc',
    '../support/memory_file_system.cc',
    '../support/model_conditions.cc',
    '../support/model_text.cc',
    '../support/value_model.cc',
    'acts.cc',
    'administrator.cc',
    'backup/machine.cc',
    'backup/model_cluster.cc',
    'backup/restore_ways.cc',
    'backup/run.cc',
    'client_checks.cc',
    'client_draw.cc',
    'client_transaction.cc',
    'clients.cc',
    'clients_etcd.cc',
    'clocks.cc',
    'counters.cc',
    'disk.cc',
    'faults.cc',
    'faults_aside.cc',
    'faults_rejoin.cc',
    'faults_status.cc',
    'forget_check.cc',
    'history_check.cc',
    'history_client.cc',
    'history_files.cc',
    'judge.cc',
    'lives.cc',
    'lock_workers.cc',
    'locks.cc',
    'mistakes.cc',
    'network.cc',
    'node.cc',
    'node_disk.cc',
    'node_stores.cc',
    'observer.cc',
    'observers.cc',
    'pace.cc',
    'pod.cc',
    'reading_check.cc',
    'reference.cc',
    'reference_origin.cc',
    'reference_users.cc',
    'short_disk.cc',
    'store.cc',
    'store_operator.cc',
    'swarm.cc',
    'transport.cc',
    'user_administrator.cc',
    'user_model.cc',
    'watchers.cc',
    'world.cc',
  ),
  implicit_include_directories: false,
  # It compiles faster this way, and runs as fast: most of the time is spent in the program's own code.
  override_options: ['optimization=1', 'unity_size=64'],
  dependencies: [server, checkers],
)
sim = declare_dependency(link_with: sim_library, dependencies: [server, checkers])

executable('cairn_sim', 'sim_main.cc', dependencies: sim, override_options: ['optimization=1'])

sim_tests = executable(
  'sim_tests',
  files(
    'counters_test.cc',
    'failing_io_test.cc',
    'passing_shortage_test.cc',
    'scenes_test.cc',
    'simulation_test.cc',
  ),
  dependencies: [sim, doctest],
  override_options: ['optimization=0'],
)
test('sim_tests', sim_tests, timeout: 900)
test(
  'sim_tests_all_seeds',
  sim_tests,
  args: ['--all-seeds', '--source-file=*simulation_test.cc', '--test-suite-exclude=long'],
  suite: 'long',
  timeout: 900,
)

backup_sim_tests = executable(
  'backup_sim_tests',
  files('backup/backup_test.cc', 'backup/round_trip_test.cc', 'backup/stop_test.cc'),
  dependencies: [sim, doctest_mains['node_main']],
  override_options: ['optimization=0'],
)
test('backup_sim_tests', backup_sim_tests, suite: 'quick', timeout: 300)

backup_sweep_tests = executable(
  'backup_sweep_tests',
  files('backup/restore_sweep_test.cc', 'backup/service_sweep_test.cc'),
  dependencies: [sim, doctest_mains['node_main']],
  override_options: ['optimization=1'],
)
test('backup_sweep_tests', backup_sweep_tests, timeout: 900)
