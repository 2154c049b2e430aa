# The runner finds the scripts when it starts, so a new script needs no entry here.
script_runner = static_library(
  'script_runner',
  files(
    '../support/memory_file_system.cc',
    'runner/command_run.cc',
    'runner/exchange.cc',
    'runner/file_commands.cc',
    'runner/interpreter.cc',
    'runner/json_view.cc',
    'runner/main.cc',
    'runner/notation.cc',
    'runner/plan_commands.cc',
    'runner/request_commands.cc',
    'runner/sandbox.cc',
    'runner/script_file.cc',
    'runner/script_node.cc',
    'runner/setup_commands.cc',
    'runner/virtual_time.cc',
  ),
  cpp_args: '-DSCRIPTS_DIRECTORY="@0@"'.format(meson.current_source_dir()),
  implicit_include_directories: false,
  dependencies: [server, doctest],
  override_options: ['optimization=0', 'unity_size=64'],
)
# The linker keeps the first copy of each template. With the runner's unoptimized ones, scripts take three times as long.
script_tests = executable(
  'script_tests',
  dependencies: [server.as_link_whole(), declare_dependency(link_whole: script_runner)],
  # See runner/virtual_time.cc.
  link_args: '-Wl,--wrap=clock_gettime',
)
test('script_tests', script_tests, suite: 'quick', timeout: 300)
test(
  'script_contract',
  find_program('check_contract.py'),
  args: script_tests.full_path(),
  depends: script_tests,
  suite: 'quick',
  timeout: 300,
)
