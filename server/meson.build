# The gateway, the replica and the program. Each folder may use those above it in this list and no others, as far as
# tests/check_structure says.
subdir('dashboard')

# helpers without a subject of their own: text as people write and read it, time, randomness, threads
base_sources = files(
  'base/address.cc',
  'base/base64.cc',
  'base/clock.cc',
  'base/duration.cc',
  'base/endpoint.cc',
  'base/json_text.cc',
  'base/name_check.cc',
  'base/percent.cc',
  'base/printable.cc',
  'base/rfc3339.cc',
  'base/shell_word.cc',
  'base/token_text.cc',
)

# HTTP as values: what a request is, what is refused before anybody looks at it, problems
http_sources = files(
  'http/allowed_origins.cc',
  'http/chunked_body.cc',
  'http/gzip.cc',
  'http/http_types.cc',
  'http/precondition.cc',
  'http/problem.cc',
  'http/request_gate.cc',
  'http/stream_transport.cc',
)

# the log, the access log, what names a request in them
log_sources = files(
  'log/access_log.cc',
  'log/audit_log.cc',
  'log/log_writer.cc',
  'log/logging.cc',
  'log/request_trace.cc',
)

# what the program can be told, and from where
settings_sources = files(
  'settings/initial_cluster.cc',
  'settings/options.cc',
  'settings/settings_file.cc',
)

# the replica: values kept by Raft, for whoever asks as a Backend
node_sources = files(
  'node/backup_service.cc',
  'node/cluster_status.cc',
  'node/lineage.cc',
  'node/link_probe.cc',
  'node/membership.cc',
  'node/new_cluster.cc',
  'node/read_queue.cc',
  'node/read_service.cc',
  'node/replica.cc',
  'node/replica_access.cc',
  'node/replica_leadership.cc',
  'node/snapshot_service.cc',
  'node/stall_detector.cc',
  'node/version_keeper.cc',
  'node/write_queue.cc',
)

# what each route means: request to operation, result to response; the OpenAPI document
api_sources = files(
  'api/access.cc',
  'api/cluster_api.cc',
  'api/dashboard_page.cc',
  'api/exchange.cc',
  'api/gateway_statistics.cc',
  'api/json_body.cc',
  'api/parameters.cc',
  'api/protobuf_api.cc',
  'api/router.cc',
  'api/token_api.cc',
  'api/transaction_api.cc',
  'api/value_api.cc',
  'api/value_json.cc',
)
openapi_source = custom_target(
  'openapi',
  input: 'api/openapi.json',
  output: 'openapi.cc',
  command: [find_program('api/embed_openapi'), '@INPUT@', '@OUTPUT@'],
  depend_files: 'api/embed_openapi',
)

# watches and events: one message for all who read it, on whichever transport
streams_sources = files(
  'streams/stream_hub.cc',
  'streams/stream_message.cc',
  'streams/stream_multiplexer.cc',
  'streams/stream_output.cc',
  'streams/stream_source.cc',
  'streams/subscription.cc',
  'streams/topic.cc',
  'streams/websocket_frame.cc',
)

# connections: sockets, sessions, their bounds
gateway_sources = files(
  'gateway/beast_source.cc',
  'gateway/budget.cc',
  'gateway/client_socket.cc',
  'gateway/connection.cc',
  'gateway/gateway.cc',
  'gateway/gateway_port.cc',
  'gateway/http_session.cc',
  'gateway/http_session_access.cc',
  'gateway/http_session_stream.cc',
  'gateway/http_session_wait.cc',
  'gateway/http_stream_session.cc',
  'gateway/session_log.cc',
  'gateway/stream_session.cc',
  'gateway/tls_handshake.cc',
  'gateway/websocket_handshake.cc',
  'gateway/websocket_session.cc',
)

# what is counted, as Prometheus reads it
metrics_sources = files(
  'metrics/gateway_metrics.cc',
  'metrics/metrics_builder.cc',
  'metrics/metrics_thread.cc',
  'metrics/node_metrics.cc',
  'metrics/process_metrics.cc',
)

# what works on the data directory of a node that does not run
tools_sources = files(
  'tools/certs.cc',
  'tools/dump.cc',
  'tools/recover.cc',
  'tools/restore.cc',
  'tools/tools.cc',
  'tools/verify.cc',
)

# the commands that speak with a cluster
client_sources = files(
  'client/backup.cc',
  'client/child_process.cc',
  'client/completion.cc',
  'client/descendants.cc',
  'client/edit.cc',
  'client/endpoints.cc',
  'client/exec.cc',
  'client/expiry.cc',
  'client/failure.cc',
  'client/flags.cc',
  'client/follow.cc',
  'client/guard.cc',
  'client/http_client.cc',
  'client/import.cc',
  'client/lock.cc',
  'client/output.cc',
  'client/request.cc',
  'client/run.cc',
  'client/stream.cc',
  'client/text.cc',
)

# the node put together, and main
program_sources = files(
  'program/app.cc',
  'program/certificate_keeper.cc',
  'program/command_line.cc',
  'program/deprecated_options.cc',
  'program/join.cc',
  'program/node_data.cc',
  'program/raft_thread.cc',
  'program/security.cc',
  'program/service_manager.cc',
)

# Apart from the rest, because it changes with every commit.
git_log = meson.project_source_root() / '.git/logs/HEAD'
version_library = static_library(
  'cairn_version',
  custom_target(
    'version',
    output: 'version.cc',
    command: [find_program('../deploy/version'), '--cpp'],
    capture: true,
    depend_files: import('fs').is_file(git_log) ? [git_log] : [],
  ),
  include_directories: root_include,
  implicit_include_directories: false,
)

server_library = static_library(
  'cairn_server',
  base_sources
  + http_sources
  + log_sources
  + settings_sources
  + node_sources
  + api_sources
  + streams_sources
  + gateway_sources
  + metrics_sources
  + tools_sources
  + client_sources
  + program_sources
  + [dashboard_source, openapi_source],
  include_directories: root_include,
  implicit_include_directories: false,
  dependencies: [boost_asio, openssl, proto, isal, nlohmann_json, cli11, prometheus, spdlog],
)
server = declare_dependency(
  link_with: [server_library, version_library],
  include_directories: root_include,
  dependencies: [raft_io, fsm, boost_asio, proto, nlohmann_json, cli11, prometheus, spdlog],
)

executable('cairn', 'program/main.cc', dependencies: [jemalloc, server], install: true)
