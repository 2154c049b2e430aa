# Programs that libFuzzer feeds; tests/fuzz/run.py builds and runs them. Compiled apart from everything else, with
# sanitizers and coverage, from the sources they need and no more: these lists say what is fuzzed.
# Only Clang can build them. With GCC, they are declared all the same, so that the linter finds their arguments.
if get_option('b_sanitize') == 'none'
  fuzz_compile_arguments = [
    '-fsanitize=fuzzer-no-link,address,undefined',
    '-fno-sanitize-recover=all',
    '-fno-omit-frame-pointer',
    '-D_GLIBCXX_ASSERTIONS',
    '-Wno-overlength-strings',  # the dashboard's files
  ]
  fuzz_dependencies = [boost_asio, openssl, nghttp2, liburing, zlib, proto, nlohmann_json, spdlog]
  fuzz_override = ['optimization=1', 'debug=false']

  fuzz_raft_sources = files(
    '../../raft/peers/codec.cc',
    '../../raft/core/configuration.cc',
    '../../raft/base/crc32c.cc',
    '../../raft/disk/file_disposer.cc',
    '../../raft/disk/file_system.cc',
    '../../raft/peers/frame_reader.cc',
    '../../raft/peers/handshake.cc',
    '../../raft/peers/outbox.cc',
    '../../raft/disk/snapshot_format.cc',
    '../../raft/disk/snapshot_reader.cc',
    '../../raft/disk/snapshot_store.cc',
    '../../raft/disk/wal.cc',
    '../../raft/disk/wal_batch.cc',
    '../../raft/disk/wal_format.cc',
    '../../raft/disk/wal_reader.cc',
    '../../raft/disk/wal_recovery.cc',
    '../../raft/disk/wal_scrubber.cc',
    '../support/memory_file_system.cc',
  )
  fuzz_service_sources = []
  foreach source : service_sources
    # It would bring the replica with it.
    if import('fs').name(source) != 'gateway_port.cc'
      fuzz_service_sources += source
    endif
  endforeach
  fuzz_server_sources = (
    base_sources + budget_sources + fuzz_service_sources + plan_sources + connection_sources + gateway_sources
    + files(
      '../../raft/base/private_file.cc',
      '../../raft/peers/asio_source.cc',
      '../../raft/peers/listening.cc',
      '../../raft/peers/name_lookup.cc',
      '../../raft/peers/tls.cc',
      '../../raft/peers/tls_chain.cc',
      '../../raft/peers/tls_output.cc',
      '../../raft/peers/tls_peer_names.cc',
      '../../server/store/backend.cc',
      '../../server/observe/access_log.cc',
      '../../server/observe/gateway_statistics.cc',
      '../../server/observe/log_writer.cc',
      '../../server/settings/initial_cluster.cc',
      '../support/local_connection.cc',
      '../support/machine_node.cc',
    )
    + [dashboard_source, openapi_source]
  )

  fuzz_fsm = static_library(
    'fuzz_fsm',
    fsm_sources,
    include_directories: root_include,
    implicit_include_directories: false,
    cpp_args: fuzz_compile_arguments,
    dependencies: fuzz_dependencies,
    override_options: fuzz_override,
    build_by_default: false,
  )
  fuzz_raft = static_library(
    'fuzz_raft',
    fuzz_raft_sources,
    include_directories: root_include,
    implicit_include_directories: false,
    cpp_args: fuzz_compile_arguments,
    dependencies: fuzz_dependencies,
    override_options: fuzz_override,
    build_by_default: false,
  )
  fuzz_server = static_library(
    'fuzz_server',
    fuzz_server_sources,
    link_with: version_library,
    include_directories: root_include,
    implicit_include_directories: false,
    cpp_args: fuzz_compile_arguments,
    dependencies: fuzz_dependencies,
    override_options: fuzz_override,
    build_by_default: false,
  )

  fuzz_etcd = static_library(
    'fuzz_etcd',
    etcd_method_sources + etcd_transport_sources,
    include_directories: root_include,
    implicit_include_directories: false,
    cpp_args: fuzz_compile_arguments,
    dependencies: fuzz_dependencies,
    override_options: fuzz_override,
    build_by_default: false,
  )

  fuzz_etcd_snapshot = static_library(
    'fuzz_etcd_snapshot',
    '../../raft/base/private_file.cc',
    '../../server/base/backup_trailer.cc',
    '../../server/base/base64.cc',
    '../../server/base/printable.cc',
    '../../server/base/token_text.cc',
    '../../server/tools/bolt_file.cc',
    '../../server/tools/etcd_import.cc',
    '../../server/tools/etcd_snapshot_reader.cc',
    '../../server/tools/etcd_snapshot_writer.cc',
    '../../server/tools/etcd_users.cc',
    '../../server/backup/file_sha256.cc',
    include_directories: root_include,
    implicit_include_directories: false,
    cpp_args: fuzz_compile_arguments,
    dependencies: fuzz_dependencies,
    override_options: fuzz_override,
    build_by_default: false,
  )

  fuzz_documents = static_library(
    'fuzz_documents',
    '../../server/base/machine.cc',
    '../../server/base/printable.cc',
    '../../server/client/documents/document.cc',
    '../../server/client/documents/json_document.cc',
    '../../server/client/documents/toml_document.cc',
    '../../server/client/documents/yaml_document.cc',
    '../../server/client/documents/yaml_events.cc',
    include_directories: root_include,
    implicit_include_directories: false,
    cpp_args: fuzz_compile_arguments,
    dependencies: [fuzz_dependencies, libyaml],
    override_options: fuzz_override,
    build_by_default: false,
  )

  fuzz_targets = {
    'body_fuzz': [fuzz_server, fuzz_fsm],
    'document_fuzz': [fuzz_documents, fuzz_fsm],
    'etcd_fuzz': [fuzz_etcd, fuzz_server, fuzz_fsm],
    'etcd_snapshot_fuzz': [fuzz_etcd_snapshot, fuzz_fsm],
    'http_fuzz': [fuzz_server, fuzz_fsm],
    'peer_fuzz': [fuzz_raft],
    'snapshot_fuzz': [fuzz_raft, fuzz_fsm],
    'wal_fuzz': [fuzz_raft],
    'websocket_fuzz': [fuzz_server, fuzz_fsm],
  }
  foreach name, libraries : fuzz_targets
    executable(
      name,
      name + '.cc',
      'fuzz_main.cc',
      include_directories: root_include,
      implicit_include_directories: false,
      cpp_args: fuzz_compile_arguments,
      link_args: ['-fsanitize=fuzzer,address,undefined', '-Wno-unused-command-line-argument'],
      link_with: libraries,
      # AddressSanitizer can intercept exceptions only in a shared C++ runtime.
      dependencies: [fuzz_dependencies, shared_cpp_runtime],
      override_options: fuzz_override,
      build_by_default: false,
    )
  endforeach
endif
