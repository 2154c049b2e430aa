project(
  'cairn',
  'cpp',
  license: 'Apache-2.0',
  meson_version: '>=1.0',
  default_options: [
    'buildtype=release',
    'warning_level=3',
    'b_ndebug=false',
    'default_library=static',
    'b_staticpic=false',
    'b_pie=true',
    # Several files are compiled as one: a third of the time, because each reads the same headers.
    # So names are unique within raft, fsm and server, also those in anonymous namespaces.
    'unity=on',
    'unity_size=8',
  ],
)

compiler = meson.get_compiler('cpp')
if compiler.version().version_compare(compiler.get_id() == 'gcc' ? '<16' : '<22')
  error('Cairn needs GCC 16 or Clang 22, or newer; found ' + compiler.get_id() + ' ' + compiler.version() + '. Use deploy/build.')
endif
libstdcxx_release = compiler.get_define('_GLIBCXX_RELEASE', prefix: '#include <version>')
if libstdcxx_release == '' or libstdcxx_release.to_int() < 16
  error(
    'Cairn needs libstdc++ 16 or newer; this compiler uses '
    + (libstdcxx_release == '' ? 'another C++ library' : 'libstdc++ ' + libstdcxx_release)
    + '. Use deploy/build, or add --gcc-install-dir=DIR to CXX, with the directory of libgcc.a of GCC 16.',
  )
endif

# The option cpp_std of Meson 1.0 ends at C++20.
add_project_arguments('-std=c++23', language: 'cpp')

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
    '-ftrack-macro-expansion=0',  # saves time and memory; GCC still reports the line that uses a macro
  ),
  language: 'cpp',
)

if compiler.get_id() == 'gcc'
  # False alarms.
  add_project_arguments(
    '-Wno-missing-field-initializers',  # members that a designated initializer leaves at their defaults
    '-Wno-non-virtual-dtor',  # the protected destructor of Boost's error categories
    '-Wno-shadow',  # enumerators of an enum class; Clang checks the rest
    '-Wno-stringop-overflow',  # std::vector::insert, once it is inlined
    '-Wno-subobject-linkage',  # anonymous namespaces in files that are compiled as one
    language: 'cpp',
  )
else
  # Clang also reports that Debian's Beast uses std::aligned_storage. GCC checks our own code.
  add_project_arguments('-Wno-deprecated-declarations', language: 'cpp')
endif

# Clang 22 rejects the checks that fmt 10, as in Debian 13, makes of format strings while compiling. Other builds keep them.
if compiler.get_id() == 'clang' and dependency('fmt', version: ['>=10', '<11'], required: false).found()
  add_project_arguments('-DFMT_CONSTEVAL=', language: 'cpp')
endif

# A libstdc++ that was built for an older glibc, as that of conda-forge is, would time its waits by the wall clock.
if compiler.has_function('pthread_cond_clockwait', prefix: '#include <pthread.h>', dependencies: dependency('threads'))
  add_project_arguments('-D_GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1', language: 'cpp')
endif

# The same program from every directory: assertions name files.
add_project_arguments('-ffile-prefix-map=' + meson.project_build_root() + '=.', language: 'cpp')

if get_option('b_sanitize').contains('undefined')
  # A report that doesn't end the program is a report that nobody reads.
  add_project_arguments('-fno-sanitize-recover=all', language: 'cpp')
  add_project_link_arguments('-fno-sanitize-recover=all', language: 'cpp')
endif

# Most of the time of an optimized build goes into templates, which every unit instantiates and optimizes again. So a
# release compiles each library as one unit, unless there are cores for more (-Dsplit_units). Other builds keep small
# units, which are faster after a change.
is_release = get_option('buildtype') == 'release'
as_one_unit = is_release ? ['unity_size=1000'] : []

# Hot code runs for each request or value, and cold code is the rest. Packages optimize both fully.
# -O3 only makes the program larger, and slower to compile.
hot_level = get_option('optimization') == '3' ? ['optimization=2'] : []
cold_level = hot_level
hot_arguments = []
if is_release and not get_option('optimize_all')
  # -Og compiles as fast as -O0, which would emit each of the standard library's tiny functions.
  cold_level = ['optimization=g']
  if compiler.get_id() == 'gcc'
    # These passes of -O2 save most of its instructions, and take little of its time.
    hot_level = ['optimization=1']
    hot_arguments = [
      '-fcaller-saves',
      '-fexpensive-optimizations',
      '-findirect-inlining',
      '-finline-functions',
      '-finline-small-functions',
      '-fipa-ra',
      '-fipa-sra',
      '-foptimize-sibling-calls',
      '-foptimize-strlen',
      '-fpartial-inlining',
      '-fpeephole2',
      '-freorder-blocks-algorithm=stc',
      '-fstore-merging',
      '-ftree-loop-distribute-patterns',
      '-ftree-slp-vectorize',
    ]
  endif
endif
pch_arguments = compiler.get_supported_arguments('-fpch-instantiate-templates')

root_include = include_directories('.')

threads = dependency('threads')
protoc = find_program('protoc')
nlohmann_json = dependency('nlohmann_json', include_type: 'system')
# Debian's doctest is a header with CMake files only; CMake itself isn't needed for a header.
doctest = compiler.has_header('doctest/doctest.h') ? declare_dependency() : dependency('doctest', include_type: 'system')
cli11 = dependency('CLI11', include_type: 'system')
# Its pkg-config file links a shared library, which servers would need; the header alone is enough.
compiler.has_header('toml++/toml.h', required: true)
openssl = dependency('openssl', version: '>=3.0', include_type: 'system')
# Meson looks for Boost only in the usual places, and the compiler may know another, as in a conda environment.
boost_headers = dependency('boost', version: '>=1.81', include_type: 'system', required: false)
if not boost_headers.found()
  boost_version = '#include <boost/version.hpp>\nstatic_assert(BOOST_VERSION >= 108100);'
  assert(compiler.compiles(boost_version), 'The headers of Boost 1.81 or newer were not found; install them, or set BOOST_ROOT.')
  boost_headers = declare_dependency()
endif

# The program needs only glibc and OpenSSL, which servers update themselves; all other libraries are linked in.
# With sanitizers, or if one of them can't be linked in, they are all shared: a process must have one C++ runtime.
has_sanitizer = get_option('b_sanitize') != 'none'
# raft/base/spdlog_source.cc knows these versions.
is_self_contained = not has_sanitizer and dependency('fmt', version: ['>=9', '<11'], required: false).found()
foreach archive : ['protobuf', 'nghttp2', 'uring', 'yaml', 'z', 'cjose', 'jansson', 'jemalloc', 'stdc++']
  is_self_contained = is_self_contained and compiler.find_library(archive, static: true, required: false).found()
endforeach
summary('Needs only glibc and OpenSSL', is_self_contained, bool_yn: true)

# The loader may know only the system's older libstdc++. So each program contains GCC's runtime, or has its path.
runtime_libraries = []
runtime_paths = []
foreach name : ['libstdc++.so', 'libgcc_s.so.1', 'libasan.so']
  path = run_command(compiler.cmd_array(), '-print-file-name=' + name, check: true).stdout().strip()
  if path != name
    path = run_command('readlink', '-f', path, check: true).stdout().strip()
    runtime_libraries += name == 'libasan.so' ? [] : [path]
    runtime_paths += '-Wl,-rpath,' + import('fs').parent(path)
  endif
endforeach
shared_cpp_runtime = declare_dependency(link_args: ['-nostdlib++'] + runtime_libraries + runtime_paths)
# A library that tests preload must not export its copy.
static_cpp_runtime = ['-static-libstdc++', '-static-libgcc', '-Wl,--exclude-libs,libstdc++.a']
add_project_link_arguments(is_self_contained ? static_cpp_runtime : runtime_paths, language: 'cpp')

protobuf = dependency('protobuf', static: is_self_contained, include_type: 'system')
nghttp2 = dependency('libnghttp2', version: '>=1.52', static: is_self_contained, include_type: 'system')
liburing = dependency('liburing', version: '>=2.1', static: is_self_contained, include_type: 'system')
libyaml = dependency('yaml-0.1', version: '>=0.2.5', static: is_self_contained, include_type: 'system')
zlib = dependency('zlib', static: is_self_contained, include_type: 'system')
# For the signatures of JWTs, Debian has only cjose, and conda-forge only jwt-cpp. Their pkg-config files aren't used,
# because cjose's would also link OpenSSL statically.
jose = [openssl]
has_cjose = compiler.has_header('cjose/cjose.h')
if has_cjose
  jose += [compiler.find_library('cjose', static: is_self_contained), compiler.find_library('jansson', static: is_self_contained)]
else
  assert(compiler.has_header('jwt-cpp/jwt.h'), 'Neither cjose nor jwt-cpp was found; install one of them, with its headers.')
endif
spdlog = dependency('spdlog', include_type: 'system')
if is_self_contained
  spdlog_headers = spdlog.partial_dependency(compile_args: true, includes: true)
  spdlog_library = static_library(
    'spdlog',
    'raft/base/spdlog_source.cc',
    dependencies: spdlog_headers,
    cpp_args: hot_arguments,  # the access log and the audit log format each request
    override_options: ['unity=off'] + hot_level,
  )
  spdlog = declare_dependency(link_with: spdlog_library, dependencies: [spdlog_headers, threads])
endif

# Faster than glibc's allocator, without its pauses and its 8 bytes per allocation. Sanitizers bring their own.
jemalloc = declare_dependency()
if not has_sanitizer
  jemalloc = dependency('jemalloc', static: is_self_contained, required: false)
  if not jemalloc.found()
    jemalloc = compiler.find_library('jemalloc')  # not every package has a file for pkg-config
  endif
  jemalloc = declare_dependency(dependencies: jemalloc, link_args: '-Wl,--undefined=mallctl')
endif

# Asio and Beast are compiled once each (raft/peers/asio_source.cc, server/connections/beast_source.cc).
boost_asio = declare_dependency(
  dependencies: [boost_headers, threads],
  compile_args: [
    '-DBOOST_ASIO_SEPARATE_COMPILATION',
    '-DBOOST_BEAST_SEPARATE_COMPILATION',
    '-DBOOST_ASIO_NO_DEPRECATED',
    # Plain `new` for operations: jemalloc's aligned_alloc is much slower.
    '-DBOOST_ASIO_DISABLE_STD_ALIGNED_ALLOC',
    '-DBOOST_ASIO_DISABLE_BOOST_ALIGN',
    # Asio's cache has room for two frames. Searching it costs more than jemalloc's own cache.
    '-DBOOST_ASIO_DISABLE_AWAITABLE_FRAME_RECYCLING',
  ],
)

subdir('proto')
subdir('raft')
subdir('fsm')
subdir('server')
subdir('tests')
