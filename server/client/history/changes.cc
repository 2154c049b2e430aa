#include "server/client/history/changes.h"

#include <cstdint>
#include <optional>

#include "server/base/moment.h"
#include "server/base/printable.h"

namespace cairn::client {

void for_each_change_page(ListChanges request, Session& session,
                          const std::function<bool(const ChangePage& page)>& sink) {
    while (true) {
        const auto page = call(session.endpoints, request);
        const std::optional<server::Moment> since = server::parse_moment(request.since, 0);
        if (page.asked.reply.status == 410 && since && since->utc_ns && !session.json) {
            request.since.clear();
            continue;
        }
        if (!page) {
            throw RequestFailure{page.asked, {}};
        }
        // A faulty server could keep this running forever.
        if (!page->next.empty() && page->next == request.after) {
            throw foreign_answer(page.asked);
        }
        if (!sink(page.result) || page->next.empty()) {
            return;
        }
        request.after = page->next;
        request.limit *= 2;
    }
}

std::string move_text(const Json& change) {
    const std::string from = name_of(change, "moved_from");
    const std::string to = name_of(change, "moved_to");
    if (from.empty()) {
        const bool is_deletion =
            change.contains("deleted") || string_of(change, "type") == "deleted";
        return to.empty() ? ""
                          : (is_deletion ? "moved to " : "the previous value moved to ") +
                                server::in_quotes(to);
    }
    return "moved from " + server::in_quotes(from) +
           (to.empty() ? "" : "; the previous value moved to " + server::in_quotes(to));
}

}  // namespace cairn::client
