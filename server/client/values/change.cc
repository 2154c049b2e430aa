#include "server/client/values/change.h"

#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/moment.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/secrets.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

std::string_view kind_of(const FileChange& change) {
    return !change.before ? "create" : !change.after ? "delete" : "update";
}

}  // namespace

std::string change_text(const Session& session, const std::string& prefix,
                        const std::string& folder, const FileChange& change) {
    if (session.json) {
        Json line{{"change", kind_of(change)}};
        set_bytes(line, "name", prefix + change.rest);
        return json_line(line.dump());
    }
    return fmt::format("{} {}{}\n{}", kind_of(change), server::printable(folder + change.rest),
                       change.note,
                       session.shows_values && !change.hides_content
                           ? value_diff(prefix + change.rest, change.before.value_or(""),
                                        change.after.value_or(""))
                           : "");
}

void print_changes(const Session& session, const std::string& prefix, const std::string& folder,
                   std::span<const FileChange> changes) {
    constexpr std::size_t buffered_bytes_max = 65536;
    std::string text;
    for (const FileChange& change : changes) {
        text += change_text(session, prefix, folder, change);
        if (text.size() >= buffered_bytes_max) {
            print_or_throw(std::exchange(text, {}));
        }
    }
    print_or_throw(text);
}

std::string change_heading(const Json& change) {
    const std::optional<std::int64_t> time_ns = server::parse_rfc3339(string_of(change, "time"));
    const std::string author = server::printable(string_of(change, "by"));
    const std::string comment = comment_text(string_of(change, "comment"));
    return fmt::format("index {}{}{}{}", number_of(change, "index"),
                       time_ns ? "  " + server::local_time_text(*time_ns) : "",
                       author.empty() ? "" : "  by " + author,
                       comment.empty() ? "" : "  " + comment);
}

ChangeCounts counts_of(std::span<const FileChange> changes) {
    ChangeCounts counts;
    for (const FileChange& change : changes) {
        counts.add(change);
    }
    return counts;
}

int print_summary(const Session& session, bool is_dry_run, ChangeCounts changes,
                  Untouched untouched, std::span<const std::uint64_t> indexes,
                  std::uint64_t planned_at) {
    const auto [created, updated, deleted] = changes;
    const bool has_changes = created + updated + deleted != 0;
    if (session.json) {
        Json counts{{"created", created},
                    {"updated", updated},
                    {"deleted", deleted},
                    {"unchanged", untouched.equal}};
        if (untouched.extra) {
            counts["extra"] = *untouched.extra;
        }
        if (untouched.excluded != 0) {
            counts["excluded"] = untouched.excluded;
        }
        if (untouched.left_out != 0) {
            counts["left_out"] = untouched.left_out;
        }
        if (!indexes.empty()) {
            counts["index"] = indexes.back();
        }
        if (indexes.size() > 1) {
            counts["indexes"] = indexes;
        }
        if (planned_at != 0) {
            counts["planned_at"] = planned_at;
        }
        return printed(json_line(counts.dump()));
    }
    std::string text = "nothing to change";
    if (has_changes) {
        text = is_dry_run
                   ? fmt::format("would create {}, update {}, delete {}", created, updated, deleted)
                   : fmt::format("created {}, updated {}, deleted {}", created, updated, deleted);
    }
    text += !indexes.empty() ? fmt::format(" at index {}", indexes.back()) : "";
    text += fmt::format("; {} unchanged", untouched.equal);
    text += untouched.excluded != 0 ? fmt::format("; {} excluded", untouched.excluded) : "";
    text += untouched.left_out != 0 ? fmt::format("; {} left out", untouched.left_out) : "";
    if (untouched.extra > 0U) {
        text +=
            fmt::format("; kept {} without a file, which --prune would delete", *untouched.extra);
    }
    text += planned_at != 0 ? fmt::format("; --planned-at {} applies this plan", planned_at) : "";
    return printed(text + "\n");
}

}  // namespace cairn::client
