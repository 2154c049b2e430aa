#include "server/client/delete_preview.h"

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
#include "server/client/failure.h"
#include "server/client/output.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

struct DeletePreview {
    void add(const Options& options, const Json& value) {
        const std::string name = name_of(value);
        ++values;
        tied += number_of(value, "tied");
        tied_to_named += fsm::lease_id_of(name) == 0 ? number_of(value, "tied") : 0;
        tied_inside += name_of(value, "lease").starts_with(options.name) ? 1 : 0;
        Json line{{"change", "delete"}};
        set_bytes(line, "name", name);
        lines += options.json ? json_line(line.dump()) : "delete " + server::printable(name) + "\n";
    }

    std::uint64_t values = 0;
    std::uint64_t tied = 0;           // values whose lease is one of these
    std::uint64_t tied_to_named = 0;  // those of them whose lease isn't one of etcd's
    std::uint64_t tied_inside = 0;    // those of them that have the prefix themselves
    std::string lines;                // not printed yet
};

// A prefix needs the same rights as the name that equals it. No value has this index, so the
// request deletes nothing.
int check_right_to_delete(const Options& options, Endpoints& endpoints) {
    const Options probe{.verb = Verb::remove,
                        .name = options.name,
                        .if_match = std::to_string(std::numeric_limits<std::int64_t>::max())};
    const Asked asked = endpoints.ask(make_question(probe, {}), Repeat::harmless);
    const int status = asked.verdict.exit_status;
    if (status == exit_not_found || status == exit_condition) {
        return exit_done;
    }
    return status == exit_done ? foreign_answer(asked) : fail(options, asked);
}

// Not for_each_page(), whose later pages lack "tied".
int list_deletions(const Options& options, Endpoints& endpoints, DeletePreview& preview) {
    Options list{.verb = Verb::list, .name = options.name, .keys_only = true};
    while (true) {
        server::HttpQuestion question = make_question(list, {});
        question.target += "&details=true";
        const Asked asked = endpoints.ask(question, Repeat::harmless);
        if (asked.verdict.exit_status != exit_done) {
            return fail(options, asked);
        }
        const Json page = parse_json(asked.reply.body);
        const std::string next = name_of(page, "next");
        if (!member_of(page, "values").is_array() || (!next.empty() && next <= list.after_name)) {
            return foreign_answer(asked);
        }
        for (const Json& value : page["values"]) {
            preview.add(options, value);
        }
        const bool are_too_many = preview.values > fsm::deleted_together_max;
        const std::size_t tied_max = preview.tied_to_named > fsm::tied_values_max
                                         ? fsm::tied_values_max
                                         : fsm::etcd_keys_max(fsm::latest_version);
        if (options.atomic && (are_too_many || preview.tied > tied_max)) {
            complain(fmt::format(
                "more than {} values {} {}; to delete them in several steps, add --batches",
                are_too_many ? fsm::deleted_together_max : tied_max,
                are_too_many ? "start with" : "are tied to the leases under",
                server::in_quotes(options.name)));
            return exit_refused;
        }
        // With `atomic`, a later page can still refuse all of it.
        if ((!options.atomic || next.empty()) && !print(std::exchange(preview.lines, {}))) {
            return exit_refused;
        }
        if (next.empty()) {
            return exit_done;
        }
        list.after_name = next;
    }
}

}  // namespace

int preview_delete(const Options& options, Endpoints& endpoints) {
    if (options.name.empty()) {
        complain(empty_prefix_text);
        return exit_refused;
    }
    DeletePreview preview;
    int status = check_right_to_delete(options, endpoints);
    status = status == exit_done ? list_deletions(options, endpoints, preview) : status;
    if (status != exit_done) {
        return status;
    }
    const std::uint64_t outside = preview.tied - std::min(preview.tied_inside, preview.tied);
    if (options.json) {
        return printed(json_line(Json{{"deleted", preview.values}, {"tied", outside}}.dump()));
    }
    return printed(fmt::format(
        "would delete {} values{}\n", preview.values,
        outside == 0 ? "" : fmt::format(", and {} others whose lease is one of them", outside)));
}

}  // namespace cairn::client
