proto_generated += custom_target('authpb_proto', input: 'auth.proto', output: protoc_outputs, command: protoc_command)
