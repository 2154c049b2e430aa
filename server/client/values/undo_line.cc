#include "server/client/values/undo_line.h"

#include <string>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/stop_signals.h"

namespace cairn::client {

int print_undo_line(const Session& session, std::span<const std::uint64_t> indexes, int status) {
    if (indexes.empty() || (indexes.size() == 1 && status == exit_done && !is_stop_requested())) {
        return status;
    }
    std::string ranges;
    for (std::size_t first = 0, last = 0; first < indexes.size(); first = ++last) {
        while (last + 1 < indexes.size() && indexes[last + 1] == indexes[last] + 1) {
            ++last;
        }
        ranges += first == last ? fmt::format(" {}", indexes[first])
                                : fmt::format(" {}-{}", indexes[first], indexes[last]);
    }
    if (status == exit_unknown) {
        complain(
            fmt::format("one more transaction may have been applied after index {}; if cairn "
                        "changes shows it, add its index below",
                        indexes.back()));
    }
    complain("to take back what was applied: cairn undo" + ranges +
             server::printable(session.connection.words));
    return status;
}

}  // namespace cairn::client
