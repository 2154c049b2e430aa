project(
  'cairn',
  'cpp',
  license: 'Apache-2.0',
  meson_version: '>=1.0',
  default_options: [
    'cpp_std=c++20',
    'buildtype=release',
    'warning_level=3',
    'b_ndebug=false',
    'default_library=static',
    # Several files are compiled as one: a third of the time, because each reads the same headers.
    # So names are unique within a library, also those in anonymous namespaces.
    'unity=on',
    'unity_size=8',
  ],
)

compiler = meson.get_compiler('cpp')
if compiler.get_id() == 'gcc' and compiler.version().version_compare('<13')
  error(
    'GCC ' + compiler.version() + ' miscompiles coroutines (co_await in a condition corrupts the frame; '
    + 'aggregates and capturing lambdas in an expression with co_await are destroyed twice). '
    + 'Use Clang 19 (CXX=clang++-19 meson setup build) or GCC 13 and later.',
  )
endif

add_project_arguments(
  compiler.get_supported_arguments(
    '-Wshadow',
    '-Wnon-virtual-dtor',
    '-Woverloaded-virtual',
    '-Wextra-semi',
    '-Wimplicit-fallthrough',
    '-Wunused',
    '-Wno-missing-designated-field-initializers',
    '-fno-strict-aliasing',
  ),
  language: 'cpp',
)

# The same program from every directory: assertions name files.
add_project_arguments('-ffile-prefix-map=' + meson.project_build_root() + '=.', language: 'cpp')

if get_option('b_sanitize').contains('undefined')
  # A report that doesn't end the program is a report that nobody reads.
  add_project_arguments('-fno-sanitize-recover=all', language: 'cpp')
  add_project_link_arguments('-fno-sanitize-recover=all', language: 'cpp')
endif

root_include = include_directories('.')

threads = dependency('threads')
protobuf = dependency('protobuf', include_type: 'system')
protoc = find_program('protoc')
nlohmann_json = dependency('nlohmann_json', include_type: 'system')
# Debian's doctest is a header with CMake files only; CMake itself isn't needed for a header.
doctest = compiler.has_header('doctest/doctest.h') ? declare_dependency() : dependency('doctest', include_type: 'system')
cli11 = dependency('CLI11', include_type: 'system')
# Its pkg-config file links a shared library, which servers would need; the header alone is enough.
compiler.has_header('toml++/toml.h', required: true)
spdlog = dependency('spdlog', include_type: 'system')
isal = dependency('libisal', include_type: 'system')
openssl = dependency('openssl', version: '>=3.0', include_type: 'system')
# Only its data types and their text; nothing of it runs between scrapes.
prometheus = dependency('prometheus-cpp-core', include_type: 'system')
# Faster than glibc's allocator, without its pauses and its 8 bytes per allocation. Sanitizers bring their own.
jemalloc = get_option('b_sanitize') == 'none' ? dependency('jemalloc') : declare_dependency()
boost_headers = dependency('boost', version: '>=1.81', include_type: 'system')

# Asio and Beast are compiled once each (raft/peers/asio_source.cc, server/gateway/beast_source.cc).
boost_asio = declare_dependency(
  dependencies: [boost_headers, threads],
  compile_args: [
    '-DBOOST_ASIO_SEPARATE_COMPILATION',
    '-DBOOST_BEAST_SEPARATE_COMPILATION',
    '-DBOOST_ASIO_NO_DEPRECATED',
    # Plain `new` for operations: jemalloc's aligned_alloc is much slower.
    '-DBOOST_ASIO_DISABLE_STD_ALIGNED_ALLOC',
    '-DBOOST_ASIO_DISABLE_BOOST_ALIGN',
  ],
)

subdir('proto')
subdir('raft')
subdir('fsm')
subdir('server')
subdir('tests')
