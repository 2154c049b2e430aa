proto_generated += custom_target('kv_proto', input: 'kv.proto', output: protoc_outputs, command: protoc_command)
