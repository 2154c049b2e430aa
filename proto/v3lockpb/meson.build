proto_generated += custom_target('etcd_lock_proto', input: 'lock.proto', output: protoc_outputs, command: protoc_command)
