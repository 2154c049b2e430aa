# What deploy/up and tests/run need, for a Linux without apt or root. They install it with micromamba or conda.
# conda-forge has no Chromium, so the tests of the dashboard are skipped unless the system has one.
name: cairn
channels:
  - conda-forge
  - nodefaults
dependencies:
  # The build. The versions are those that Cairn was tested with.
  - gxx=16
  - libboost-headers=1.91
  - libprotobuf=7.35
  - openssl=3
  - spdlog=1.17
  - cli11=2
  - doctest=2
  - nlohmann_json=3
  - tomlplusplus=3
  - jemalloc=5
  - jwt-cpp=0.7
  - libnghttp2
  - liburing
  - yaml
  - zlib
  - meson
  - ninja
  - pkg-config
  - nodejs=26
  # The README's examples and the quick tests.
  - curl
  - etcd
  - git
  - jq
  - procps-ng
  - util-linux
  - python>=3.11
  - aiohttp
  - grpcio
  - hpack
  - jsonschema
  - protobuf
  - pyyaml
  - urllib3
  - websocket-client
