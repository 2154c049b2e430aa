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

# Generated code's warnings are its generator's business.
proto_library = static_library(
  'cairn_proto',
  proto_generated,
  include_directories: include_directories('.'),
  cpp_pch: 'pch/precompiled.h',
  # Protobuf's debug checks run for every field, and keep its parser from being inlined.
  cpp_args: hot_arguments + pch_arguments + (is_release ? ['-DNDEBUG'] : []),
  dependencies: protobuf,
  # Each source has private names that the others have too, so they can't be compiled as one.
  override_options: hot_level + ['warning_level=0', 'werror=false', 'unity=off'],
)

proto = declare_dependency(
  sources: proto_headers,
  link_with: proto_library,
  include_directories: include_directories('.', is_system: true),
  dependencies: protobuf,
)
