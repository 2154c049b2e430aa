# Each folder generates its own sources beside it, so that an include names the package's path.
protoc_command = [
  protoc,
  '--proto_path=@SOURCE_ROOT@/proto',
  '--cpp_out=@BUILD_ROOT@/proto',
  '@INPUT@',
]
protoc_outputs = ['@BASENAME@.pb.cc', '@BASENAME@.pb.h']

subdir('atomix/multiraft/atomic/value/v1')
subdir('mvccpb')
subdir('authpb')
subdir('etcdserverpb')
subdir('v3lockpb')
subdir('v3electionpb')
subdir('cairn/server/v1')
subdir('cairn/raft/v1')

proto_headers = []
foreach generated : proto_generated
  proto_headers += generated[1]
endforeach

proto_sources = proto_generated
if is_release
  proto_sources = proto_headers + custom_target(
    input: proto_generated,
    output: 'all.pb.cc',
    command: [find_program('join_sources'), '@INPUT@'],
    capture: true,
  )
endif

# Generated code's warnings are its generator's business.
proto_library = static_library(
  'cairn_proto',
  proto_sources,
  include_directories: is_release ? include_directories('.', '..') : include_directories('.'),
  # Protobuf's debug checks run for every field, and keep its parser from being inlined.
  cpp_args: is_release ? ['-DNDEBUG'] : [],
  dependencies: protobuf,
  override_options: ['warning_level=0', 'werror=false', 'unity=off'],
)

proto = declare_dependency(
  sources: proto_headers,
  link_with: proto_library,
  include_directories: include_directories('.', is_system: true),
  dependencies: protobuf,
)
