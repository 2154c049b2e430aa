// What most tests of a node include. Files must still include what they use.
#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio.hpp>
#include <boost/beast/http/message.hpp>
#include <doctest/doctest.h>
#include <nlohmann/json.hpp>
#include <spdlog/spdlog.h>

#include "server/connections/gateway.h"
#include "server/service/service.h"
#include "server/service/value_calls.h"
#include "server/store/replica.h"
#include "tests/support/memory_file_system.h"
