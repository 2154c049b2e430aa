proto_generated += custom_target('etcd_election_proto', input: 'election.proto', output: protoc_outputs, command: protoc_command)
