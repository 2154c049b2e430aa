#include "server/client/values/delete_preview.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/etcd/leases.h"
#include "fsm/write_engine.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

struct DeletePreview {
    void add(const Session& session, const std::string& prefix, const Json& value) {
        const std::string name = name_of(value);
        ++values;
        tied += number_of(value, "tied");
        tied_to_named += fsm::lease_id_of(name) == 0 ? number_of(value, "tied") : 0;
        tied_inside += name_of(value, "lease").starts_with(prefix) ? 1 : 0;
        Json line{{"change", "delete"}};
        set_bytes(line, "name", name);
        lines += session.json ? json_line(line.dump()) : "delete " + server::printable(name) + "\n";
    }

    std::uint64_t values = 0;
    std::uint64_t tied = 0;           // values whose lease is one of these
    std::uint64_t tied_to_named = 0;  // those of them whose lease isn't one of etcd's
    std::uint64_t tied_inside = 0;    // those of them that have the prefix themselves
    std::string lines;                // not printed yet
};

// A prefix needs the same rights as the name that equals it. No value has this index, so the
// request deletes nothing.
void check_right_to_delete(const std::string& prefix, Session& session) {
    const DeleteValue probe{.name = prefix,
                            .if_match = std::to_string(std::numeric_limits<std::int64_t>::max())};
    const Asked asked = call(session.endpoints, probe, {.is_harmless = true}).asked;
    const int status = asked.verdict.exit_status;
    if (status == exit_done) {
        throw foreign_answer(asked);
    }
    if (status != exit_not_found && status != exit_condition) {
        throw RequestFailure{asked, {}};
    }
}

// Each page shows the present, because the past lacks "tied".
DeletePreview list_deletions(const std::string& prefix, bool is_atomic, Session& session) {
    DeletePreview preview;
    PageReader reader({.prefix = prefix, .keys_only = true, .with_details = true}, session, false);
    while (reader.has_more()) {
        const ValuePage page = reader.read();
        for (const Json& value : page.values) {
            preview.add(session, prefix, value);
        }
        const bool are_too_many = preview.values > fsm::deleted_together_max;
        const std::size_t tied_max = preview.tied_to_named > fsm::tied_values_max
                                         ? fsm::tied_values_max
                                         : fsm::etcd_keys_max(fsm::latest_version);
        if (is_atomic && (are_too_many || preview.tied > tied_max)) {
            throw Failure(fmt::format(
                "more than {} values {} {}; to delete them in several steps, add --batches",
                are_too_many ? fsm::deleted_together_max : tied_max,
                are_too_many ? "start with" : "are tied to the leases under",
                server::in_quotes(prefix)));
        }
        // With `is_atomic`, a later page can still refuse all of it.
        if (!is_atomic || !reader.has_more()) {
            print_or_throw(std::exchange(preview.lines, {}));
        }
    }
    return preview;
}

}  // namespace

int preview_delete(const std::string& prefix, bool is_atomic, Session& session) {
    check_right_to_delete(prefix, session);
    const DeletePreview preview = list_deletions(prefix, is_atomic, session);
    const std::uint64_t outside = preview.tied - std::min(preview.tied_inside, preview.tied);
    if (session.json) {
        return printed(json_line(Json{{"deleted", preview.values}, {"tied", outside}}.dump()));
    }
    return printed(fmt::format(
        "would delete {} values{}\n", preview.values,
        outside == 0 ? "" : fmt::format(", and {} others whose lease is one of them", outside)));
}

}  // namespace cairn::client
