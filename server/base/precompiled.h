// What most files of the server include. Files must still include what they use.
#include <algorithm>
#include <chrono>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/beast/http.hpp>
#include <nlohmann/json.hpp>
#include <spdlog/spdlog.h>

// The library has this function compiled, but before fmt 11 its header doesn't say so. Each unit
// would spend seconds on a copy.
#if defined(SPDLOG_FMT_EXTERNAL) && FMT_VERSION < 110000
namespace fmt::detail {
extern template void vformat_to(buffer<char>&, string_view, format_args, locale_ref);
}  // namespace fmt::detail
#endif
