proto_generated += custom_target('etcd_keys_proto', input: 'keys.proto', output: protoc_outputs, command: protoc_command)
proto_generated += custom_target('etcd_rpc_proto', input: 'rpc.proto', output: protoc_outputs, command: protoc_command)
