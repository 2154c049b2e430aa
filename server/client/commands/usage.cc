// `cairn usage`: what fills the store.
#include <algorithm>
#include <cstdint>
#include <utility>

#include "server/base/byte_size.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

// Each folder and each page costs a request. A page has up to 1,000 names and folders.
constexpr std::size_t folders_max = 1'000;
constexpr std::size_t pages_max = 100;

struct Folders {
    std::vector<std::string> prefixes;
    bool is_truncated = false;
};

// Finds the folders directly under the prefix.
Folders list_folders(const GetUsage& usage, Session& session) {
    ListValues list{.prefix = usage.prefix,
                    .keys_only = true,
                    .by_folder = true,
                    .consistency = usage.consistency};
    Folders found{.is_truncated = true};
    for (std::size_t pages = 0;
         pages < pages_max && found.is_truncated && found.prefixes.size() <= folders_max; ++pages) {
        const auto page = call_or_throw(session, list);
        found.prefixes.insert(found.prefixes.end(), page->folders.begin(), page->folders.end());
        list.after = page->next.value_or("");
        found.is_truncated = !list.after.empty() || found.prefixes.size() > folders_max;
    }
    found.prefixes.resize(std::min(found.prefixes.size(), folders_max));
    return found;
}

std::string usage_text(const Json& report) {
    Rows rows{{"PREFIX", "VALUES", "SIZE"}};
    std::uint64_t other_values = number_of(report, "values");
    std::uint64_t other_bytes = number_of(report, "bytes");
    for (const Json& folder : member_of(report, "folders")) {
        rows.push_back({shown(folder, "prefix"), shown(folder, "values"), use_text(folder)});
        // Folders are counted after the total, and may have grown.
        other_values -= std::min(other_values, number_of(folder, "values"));
        other_bytes -= std::min(other_bytes, number_of(folder, "bytes"));
    }
    if (other_values > 0 && rows.size() > 1) {
        rows.push_back(
            {"(other)", std::to_string(other_values), server::byte_size_text(other_bytes)});
    }
    rows.push_back({"(total)", shown(report, "values"), use_text(report)});
    return table(rows);
}

class UsageCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_prefix(app, request_.prefix, "Count only names that start with this");
        add_consistency(app, request_.consistency);
    }

    int run(Session& session) override {
        const auto total = call_or_throw(session, request_);
        const Folders folders = list_folders(request_, session);
        std::vector<Json> counted;
        for (const std::string& prefix : folders.prefixes) {
            const auto usage = call_or_throw(session, GetUsage{prefix, request_.consistency});
            counted.emplace_back(with_bytes("prefix", prefix)).update(usage->all);
        }
        std::ranges::sort(counted, [](const Json& a, const Json& b) {
            return std::pair(number_of(b, "bytes"), name_of(a, "prefix")) <
                   std::pair(number_of(a, "bytes"), name_of(b, "prefix"));
        });
        Json report = with_bytes("prefix", request_.prefix);
        report.update(total->all);
        report["folders"] = std::move(counted);
        if (folders.is_truncated) {
            report["truncated"] = true;
            complain("there are too many names to look at every folder; choose a longer PREFIX");
        }
        return printed(session.json
                           ? json_line(report.dump(-1, ' ', false, Json::error_handler_t::replace))
                           : usage_text(report));
    }

    GetUsage request_;
};

}  // namespace

void add_usage_commands(CommandSet& commands) {
    commands.add<UsageCommand>("Values", "usage",
                               "Show the size of the data and of its folders, largest first");
}

}  // namespace cairn::client
