# The gateway, the replica and the program. Each folder may use those above it in this list and no others, as far as
# tests/check_structure says.
subdir('dashboard')

# helpers without a subject of their own: text as people write and read it, time, randomness, threads
base_sources = files(
  'base/address.cc',
  'base/atomic_file.cc',
  'base/backup_trailer.cc',
  'base/base64.cc',
  'base/byte_size.cc',
  'base/clock.cc',
  'base/duration.cc',
  'base/endpoint.cc',
  'base/file_access.cc',
  'base/json_text.cc',
  'base/launcher.cc',
  'base/machine.cc',
  'base/moment.cc',
  'base/name_check.cc',
  'base/nearest_word.cc',
  'base/percent.cc',
  'base/printable.cc',
  'base/rfc3339.cc',
  'base/shell_word.cc',
  'base/token_text.cc',
  'base/worker.cc',
)

# what the program can be told, and from where
settings_sources = files(
  'settings/environment.cc',
  'settings/initial_cluster.cc',
  'settings/join_request.cc',
  'settings/options.cc',
  'settings/quantities.cc',
  'settings/settings_file.cc',
)

# the changes on disk
history_sources = files(
  'history/archive.cc',
  'history/archive_digests.cc',
  'history/archive_erasure.cc',
  'history/archive_reads.cc',
  'history/archive_retention.cc',
  'history/archive_sources.cc',
  'history/change_file.cc',
  'history/digest_reads.cc',
  'history/digest_writer.cc',
  'history/event_reader.cc',
  'history/file_writer.cc',
  'history/index_pages.cc',
  'history/orphan_files.cc',
  'history/read_cache.cc',
  'history/record.cc',
  'history/timeline.cc',
)

# what each Raft group has: values kept by Raft, for whoever asks as a Backend
store_sources = files(
  'store/applier.cc',
  'store/backend.cc',
  'store/leadership.cc',
  'store/lineage.cc',
  'store/node_problem.cc',
  'store/procedure.cc',
  'store/replica.cc',
  'store/state_lender.cc',
  'store/token_keeper.cc',
  'store/history/history_copier.cc',
  'store/history/history_keeper.cc',
  'store/history/history_reads.cc',
  'store/history/memory_expiry.cc',
  'store/history/moment_search.cc',
  'store/history/past_reads.cc',
  'store/read/etcd_reads.cc',
  'store/read/long_polls.cc',
  'store/read/read_queue.cc',
  'store/read/read_service.cc',
  'store/read/stream_part.cc',
  'store/snapshot/backup_download.cc',
  'store/snapshot/backup_service.cc',
  'store/snapshot/checkpointer.cc',
  'store/snapshot/log_sender.cc',
  'store/snapshot/log_trimmer.cc',
  'store/snapshot/memory_snapshot.cc',
  'store/snapshot/new_cluster.cc',
  'store/snapshot/snapshot_sender.cc',
  'store/snapshot/snapshot_service.cc',
  'store/snapshot/state_loader.cc',
  'store/read/transaction_reads.cc',
  'store/wait/wait_queue.cc',
  'store/wait/wait_service.cc',
  'store/wait/waiting_writes.cc',
  'store/write/admission.cc',
  'store/write/clock_keeper.cc',
  'store/write/held_replies.cc',
  'store/write/version_keeper.cc',
  'store/write/write_queue.cc',
)

# what a process has once: the stores, the members and the disk
node_sources = history_sources + store_sources + files(
  'lifecycle/lifecycle.cc',
  'node/catalog/catalog_client.cc',
  'node/catalog/catalog_follower.cc',
  'node/catalog/certificate_names.cc',
  'node/catalog/cluster_access.cc',
  'node/catalog/file_eraser.cc',
  'node/catalog/first_state.cc',
  'node/catalog/store_admin.cc',
  'node/catalog/store_creator.cc',
  'node/catalog/uploads.cc',
  'node/cluster_metadata.cc',
  'node/cluster_status.cc',
  'node/hosted_store.cc',
  'node/members/address_book.cc',
  'node/members/member_disks.cc',
  'node/members/member_limits.cc',
  'node/members/member_records.cc',
  'node/members/member_removal.cc',
  'node/members/membership.cc',
  'node/members/store_members.cc',
  'node/members/upgrade_keeper.cc',
  'node/migration/migrations.cc',
  'node/node_health.cc',
  'node/node_host.cc',
  'node/peers/leader_balancer.cc',
  'node/peers/link_probe.cc',
  'node/peers/position_exchange.cc',
  'node/peers/quiescence.cc',
  'node/peers/shared_heartbeat.cc',
  'node/resources/clock_saver.cc',
  'node/resources/commit_saver.cc',
  'node/resources/disk_monitor.cc',
  'node/resources/disk_plan.cc',
  'node/resources/disk_space.cc',
  'node/resources/history_space.cc',
  'node/resources/stall_detector.cc',
  'node/resources/store_memory.cc',
  'node/store_health.cc',
  'node/store_set.cc',
  'node/stored_data.cc',
)

# logs and metrics
observe_sources = files(
  'observe/access_log.cc',
  'observe/gateway_metrics.cc',
  'observe/gateway_statistics.cc',
  'observe/log_writer.cc',
  'observe/logging.cc',
  'observe/metrics_builder.cc',
  'observe/metrics_history.cc',
  'observe/node_metrics.cc',
  'observe/process_metrics.cc',
  'observe/recent_metrics.cc',
  'observe/store_metrics.cc',
  'observe/store_totals.cc',
)

# the memory for clients, with an account for each user
budget_sources = files(
  'budget/account.cc',
  'budget/activity.cc',
  'budget/busy_names.cc',
  'budget/charge_queue.cc',
  'budget/connection_slot.cc',
  'budget/pool.cc',
)

# the issuers of --issuers: their keys, and the identities that their JWTs prove
identity_sources = files(
  'identity/accepted_jwts.cc',
  'identity/code_redeemer.cc',
  'identity/configured_issuers.cc',
  'identity/issuer.cc',
  'identity/issuer_calls.cc',
  'identity/issuer_file.cc',
  'identity/issuer_http.cc',
  'identity/jose.cc',
  'identity/jwt.cc',
  'identity/key_set.cc',
  'identity/shared_issuers.cc',
)

# the only way to the node: typed calls and subscriptions, with rights and audit
service_sources = files(
  'service/audit_log.cc',
  'service/auditor.cc',
  'service/caller.cc',
  'service/catch_up.cc',
  'service/client_report.cc',
  'service/cluster_calls.cc',
  'service/counter_calls.cc',
  'service/etcd_calls.cc',
  'service/gateway_port.cc',
  'service/history_calls.cc',
  'service/identities.cc',
  'service/large_transactions.cc',
  'service/passwords/bcrypt.cc',
  'service/passwords/password_queue.cc',
  'service/problem.cc',
  'service/queued_event.cc',
  'service/service.cc',
  'service/sign_in.cc',
  'service/store_calls.cc',
  'service/store_windows.cc',
  'service/stream_hub.cc',
  'service/subscription.cc',
  'service/token_calls.cc',
  'service/token_json.cc',
  'service/certificate_calls.cc',
  'service/topic.cc',
  'service/user_calls.cc',
  'service/value_calls.cc',
  'service/waits.cc',
  'service/write_command.cc',
  'service/write_repeat.cc',
)

# undo, revert, copy, rename and sync: the planner, and the call that runs it on a node
plan_sources = files(
  'plan/collector.cc',
  'plan/copy.cc',
  'plan/plan_call.cc',
  'plan/planner.cc',
  'plan/revert.cc',
  'plan/rules.cc',
  'plan/searches.cc',
  'plan/service_reads.cc',
  'plan/steps.cc',
  'plan/sync.cc',
  'plan/undo.cc',
  'plan/undone_moves.cc',
  'plan/undone_writes.cc',
)

# the methods of the etcd API
etcd_method_sources = files(
  'etcd/methods/auth_methods.cc',
  'etcd/methods/cluster_methods.cc',
  'etcd/methods/contender.cc',
  'etcd/methods/health_methods.cc',
  'etcd/methods/keep_alive_stream.cc',
  'etcd/methods/key_methods.cc',
  'etcd/methods/key_value.cc',
  'etcd/methods/lease_methods.cc',
  'etcd/methods/lock_methods.cc',
  'etcd/methods/lock_support.cc',
  'etcd/methods/methods.cc',
  'etcd/methods/observe_stream.cc',
  'etcd/methods/range_methods.cc',
  'etcd/methods/range_reader.cc',
  'etcd/methods/snapshot_stream.cc',
  'etcd/methods/status.cc',
  'etcd/methods/watch.cc',
  'etcd/methods/watch_stream.cc',
)

# what both front ends need: listeners, TLS, reading HTTP requests, WebSockets
connection_sources = files(
  'connections/beast_source.cc',
  'connections/client_protobuf.cc',
  'connections/client_socket.cc',
  'connections/connection.cc',
  'connections/connection_limits.cc',
  'connections/excess_connections.cc',
  'connections/gateway.cc',
  'connections/handshake_queue.cc',
  'connections/http_connection.cc',
  'connections/request_reader.cc',
  'connections/tls_handshake.cc',
  'connections/http/allowed_origins.cc',
  'connections/http/chunked_body.cc',
  'connections/http/credentials.cc',
  'connections/http/gzip.cc',
  'connections/http/http_problem.cc',
  'connections/http/http_response.cc',
  'connections/http/http_types.cc',
  'connections/http/json_body.cc',
  'connections/http/json_errors.cc',
  'connections/http/request_gate.cc',
  'connections/http/request_trace.cc',
  'connections/streams/frame_guard.cc',
  'connections/streams/send_ring.cc',
  'connections/streams/send_turns.cc',
  'connections/streams/stream_output.cc',
  'connections/streams/stream_session.cc',
  'connections/streams/websocket_session.cc',
)

# the HTTP API: its session, routes and formats; the OpenAPI document
gateway_sources = files(
  'gateway/http_session.cc',
  'gateway/response_batch.cc',
  'gateway/standard_headers.cc',
  'gateway/formats/atomic_value.cc',
  'gateway/formats/cluster_json.cc',
  'gateway/formats/flag_json.cc',
  'gateway/formats/parameters.cc',
  'gateway/formats/plan_json.cc',
  'gateway/formats/socket_message.cc',
  'gateway/formats/socket_shorthands.cc',
  'gateway/formats/plain_subscribe.cc',
  'gateway/formats/stream_message.cc',
  'gateway/formats/sync_json.cc',
  'gateway/formats/transaction_json.cc',
  'gateway/formats/value_json.cc',
  'gateway/formats/precondition.cc',
  'gateway/streams/stream_transport.cc',
  'gateway/routes/client_routes.cc',
  'gateway/routes/cluster_routes.cc',
  'gateway/routes/dashboard_routes.cc',
  'gateway/routes/flag_routes.cc',
  'gateway/routes/history_routes.cc',
  'gateway/routes/plan_routes.cc',
  'gateway/routes/router.cc',
  'gateway/routes/store_routes.cc',
  'gateway/routes/stream_routes.cc',
  'gateway/routes/token_routes.cc',
  'gateway/routes/transaction_routes.cc',
  'gateway/routes/user_routes.cc',
  'gateway/routes/value_routes.cc',
  'gateway/routes/waiter_routes.cc',
  'gateway/streams/http_stream_session.cc',
  'gateway/streams/single_stream.cc',
  'gateway/streams/stream_multiplexer.cc',
)
openapi_source = custom_target(
  'openapi',
  input: 'gateway/routes/openapi.json',
  output: 'openapi.cc',
  command: [find_program('gateway/routes/embed_openapi'), '@INPUT@', '@OUTPUT@'],
  depend_files: 'gateway/routes/embed_openapi',
)

# the etcd API's port: gRPC and JSON
etcd_transport_sources = files(
  'etcd/transport/grpc_call.cc',
  'etcd/transport/grpc_format.cc',
  'etcd/transport/grpc_session.cc',
  'etcd/transport/http2_memory.cc',
  'etcd/transport/http2_stream.cc',
  'etcd/transport/json_format.cc',
  'etcd/transport/json_routes.cc',
  'etcd/transport/json_session.cc',
  'etcd/transport/json_stream.cc',
  'etcd/transport/json_websocket.cc',
  'etcd/transport/serve_call.cc',
  'etcd/transport/transport.cc',
)

# continuous backups, with injected files, clock, cluster and remote
subdir('backup')

# what works on the data directory of a node that does not run
subdir('tools')

# the commands that speak with a cluster
subdir('client')

# the node put together, and main
program_sources = files(
  'program/allocator.cc',
  'program/app.cc',
  'program/certificate_keeper.cc',
  'program/client_limits.cc',
  'program/arguments.cc',
  'program/cluster_search.cc',
  'program/command_line.cc',
  'program/heap_compactor.cc',
  'program/join.cc',
  'program/memory_plan.cc',
  'program/node_data.cc',
  'program/own_address.cc',
  'program/page_retention.cc',
  'program/raft_thread.cc',
  'program/replication_limits.cc',
  'program/security.cc',
  'program/service_manager.cc',
  'program/standby.cc',
  'program/standby_http.cc',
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

# Apart from the rest, so that a change to the page compiles nothing else.
dashboard_library = static_library(
  'cairn_dashboard',
  dashboard_source,
  cpp_args: '-Wno-overlength-strings',
  include_directories: root_include,
  implicit_include_directories: false,
)

# Most folders of the node are hot (see ../meson.build). These files of them administer, sign in, report or start.
cold_exceptions = files(
  'base/address.cc',
  'base/atomic_file.cc',
  'base/backup_trailer.cc',
  'base/byte_size.cc',
  'base/endpoint.cc',
  'base/file_access.cc',
  'base/launcher.cc',
  'base/machine.cc',
  'base/moment.cc',
  'base/nearest_word.cc',
  'base/shell_word.cc',
  'etcd/methods/auth_methods.cc',
  'etcd/methods/cluster_methods.cc',
  'etcd/methods/health_methods.cc',
  'etcd/methods/snapshot_stream.cc',
  'gateway/formats/cluster_json.cc',
  'gateway/routes/client_routes.cc',
  'gateway/routes/cluster_routes.cc',
  'gateway/routes/dashboard_routes.cc',
  'gateway/routes/store_routes.cc',
  'gateway/routes/token_routes.cc',
  'gateway/routes/user_routes.cc',
  'gateway/routes/waiter_routes.cc',
  'identity/code_redeemer.cc',
  'identity/configured_issuers.cc',
  'identity/issuer.cc',
  'identity/issuer_calls.cc',
  'identity/issuer_file.cc',
  'identity/issuer_http.cc',
  'identity/jose.cc',
  'identity/jwt.cc',
  'identity/key_set.cc',
  'node/catalog/catalog_client.cc',
  'node/catalog/certificate_names.cc',
  'node/catalog/cluster_access.cc',
  'node/catalog/file_eraser.cc',
  'node/catalog/first_state.cc',
  'node/catalog/store_admin.cc',
  'node/catalog/store_creator.cc',
  'node/catalog/uploads.cc',
  'node/cluster_status.cc',
  'node/members/address_book.cc',
  'node/members/member_records.cc',
  'node/members/member_removal.cc',
  'node/members/membership.cc',
  'node/members/upgrade_keeper.cc',
  'node/migration/migrations.cc',
  'node/node_health.cc',
  'node/peers/leader_balancer.cc',
  'node/peers/link_probe.cc',
  'node/resources/disk_plan.cc',
  'node/store_health.cc',
  'node/stored_data.cc',
  'observe/gateway_metrics.cc',
  'observe/logging.cc',
  'observe/metrics_builder.cc',
  'observe/metrics_history.cc',
  'observe/node_metrics.cc',
  'observe/process_metrics.cc',
  'observe/recent_metrics.cc',
  'observe/store_metrics.cc',
  'observe/store_totals.cc',
  'service/certificate_calls.cc',
  'service/cluster_calls.cc',
  'service/passwords/bcrypt.cc',
  'service/passwords/password_queue.cc',
  'service/sign_in.cc',
  'service/store_calls.cc',
  'service/token_calls.cc',
  'service/token_json.cc',
  'service/user_calls.cc',
  'store/node_problem.cc',
  'store/snapshot/backup_download.cc',
  'store/snapshot/backup_service.cc',
  'store/snapshot/new_cluster.cc',
  'store/snapshot/state_loader.cc',
)
# These files of a cold folder run a node.
hot_exceptions = files('program/allocator.cc', 'program/raft_thread.cc')

hot_sources = hot_exceptions + backup_value_sources + tools_value_sources + client_value_sources
cold_sources = []
foreach source : (
  base_sources + budget_sources + node_sources + observe_sources + identity_sources + service_sources + plan_sources
  + connection_sources + gateway_sources + etcd_method_sources + etcd_transport_sources
)
  if source in cold_exceptions
    cold_sources += source
  else
    hot_sources += source
  endif
endforeach
foreach source : settings_sources + backup_sources + tools_sources + client_sources + program_sources
  if source not in hot_exceptions
    cold_sources += source
  endif
endforeach

library_options = {
  'include_directories': root_include,
  'implicit_include_directories': false,
  'dependencies': [boost_asio, openssl, nghttp2, liburing, libyaml, zlib, jose, proto, nlohmann_json, cli11, spdlog],
}
unit_options = as_one_unit
header_arguments = ['-include', meson.current_source_dir() / 'base/precompiled.h']
if get_option('split_units') or not is_release
  # Precompiling pays only for several units.
  library_options += {'cpp_pch': 'base/precompiled.h'}
  header_arguments = pch_arguments
  unit_options = is_release ? ['unity_size=32'] : []
endif
hot_library = static_library(
  'cairn_hot',
  hot_sources,
  cpp_args: hot_arguments + header_arguments,
  override_options: hot_level + unit_options,
  kwargs: library_options,
)
cold_library = static_library(
  'cairn_cold',
  [cold_sources, completion_source, openapi_source],
  cpp_args: header_arguments,
  override_options: cold_level + unit_options,
  kwargs: library_options,
)

# Of a template that several units instantiate, the linker keeps the first copy. That must be an optimized one, so
# the cold library comes last, and the program takes the hot one before anything asks for it.
server = declare_dependency(
  link_with: [hot_library, dashboard_library, version_library],
  include_directories: root_include,
  dependencies: [raft_io, fsm, boost_asio, proto, nlohmann_json, cli11, spdlog, declare_dependency(link_with: cold_library)],
)

executable(
  'cairn',
  'program/main.cc',
  is_self_contained ? ['program/old_glibc.cc'] : [],
  link_whole: hot_library,
  dependencies: [jemalloc, server],
  install: true,
)
