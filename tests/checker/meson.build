# Checkers of histories. They know nothing of the program, and share no code with it.
checkers_library = static_library(
  'checkers',
  files(
    'history_html.cc',
    'history_json.cc',
    'history_text.cc',
    'idempotency_check.cc',
    'index_facts.cc',
    'linearizability.cc',
    'recording_check.cc',
    'recording_json.cc',
    'register_search.cc',
    'stream_check.cc',
  ),
  include_directories: root_include,
  dependencies: nlohmann_json,
  override_options: ['optimization=1', 'unity_size=64'],
)
checkers = declare_dependency(link_with: checkers_library, include_directories: root_include)
checker_tests = executable(
  'checker_tests',
  files(
    'brute_force.cc',
    'history_json_test.cc',
    'idempotency_check_test.cc',
    'linearizability_random_test.cc',
    'linearizability_test.cc',
    'recording_test.cc',
    'simulated_register.cc',
    'stream_check_test.cc',
  ),
  include_directories: root_include,
  dependencies: [checkers, doctest_mains['main']],
)
test('checker_tests', checker_tests, suite: 'long', timeout: 300)

# For tests/cluster: the verdict on a history that clients of real processes recorded.
executable(
  'check_history',
  files('check_history.cc'),
  include_directories: root_include,
  dependencies: checkers,
  override_options: ['optimization=1'],
)
