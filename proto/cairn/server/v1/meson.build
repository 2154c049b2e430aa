proto_generated += custom_target('command_proto', input: 'command.proto', output: protoc_outputs, command: protoc_command)
proto_generated += custom_target('transaction_proto', input: 'transaction.proto', output: protoc_outputs, command: protoc_command)
proto_generated += custom_target('stream_proto', input: 'stream.proto', output: protoc_outputs, command: protoc_command)
proto_generated += custom_target('history_proto', input: 'history.proto', output: protoc_outputs, command: protoc_command)
