#include "server/client/usage.h"

#include <algorithm>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/base/base64.h"
#include "server/client/failure.h"
#include "server/client/output.h"
#include "server/client/request.h"

namespace cairn::client {
namespace {

// Each folder and each page costs a request. A page has up to 1,000 names and folders.
constexpr std::size_t folders_max = 1'000;
constexpr std::size_t pages_max = 100;

struct Folders {
    std::vector<std::string> prefixes;
    bool is_truncated = false;
};

// False if the page has something else in their place.
bool add_folders(const Json& page, std::vector<std::string>& prefixes) {
    for (const Json& folder : member_of(page, "folders")) {
        if (!folder.is_string()) {
            return false;
        }
        prefixes.push_back(folder.get<std::string>());
    }
    return std::ranges::all_of(member_of(page, "folders_base64"), [&](const Json& folder) {
        return folder.is_string() &&
               server::decode_base64(folder.get<std::string>(), prefixes.emplace_back());
    });
}

// Those directly under the prefix. None after a failure, as with ask_usage().
std::optional<Folders> list_folders(Options options, Endpoints& endpoints, int& exit_status) {
    options.verb = Verb::list;
    options.keys_only = true;
    options.by_folder = true;
    Folders found{.is_truncated = true};
    for (std::size_t pages = 0; pages < pages_max && found.is_truncated; ++pages) {
        const Asked asked = endpoints.ask(make_question(options, {}), Repeat::harmless);
        const Json page = parse_json(asked.reply.body);
        if (asked.verdict.exit_status != exit_done) {
            exit_status = fail(options, asked);
            return std::nullopt;
        }
        if (!add_folders(page, found.prefixes)) {
            exit_status = foreign_answer(asked);
            return std::nullopt;
        }
        if (found.prefixes.size() > folders_max) {
            found.prefixes.resize(folders_max);
            return found;
        }
        options.after_name = name_of(page, "next");
        found.is_truncated = !options.after_name.empty();
    }
    return found;
}

}  // namespace

std::optional<Json> ask_usage(const Options& options, const std::string& prefix,
                              Endpoints& endpoints, int& exit_status) {
    Options asking = options;
    asking.verb = Verb::usage;
    asking.name = prefix;
    const Asked asked = endpoints.ask(make_question(asking, {}), Repeat::harmless);
    Json usage = parse_json(asked.reply.body);
    if (asked.verdict.exit_status == exit_not_found) {
        complain(asked.endpoint.text() + " is too old to count values; upgrade it");
        exit_status = exit_refused;
    } else if (asked.verdict.exit_status != exit_done) {
        exit_status = fail(options, asked);
    } else if (!member_of(usage, "bytes").is_number_unsigned()) {
        exit_status = foreign_answer(asked);
    } else {
        return usage;
    }
    return std::nullopt;
}

int show_usage(const Options& options, Endpoints& endpoints) {
    int exit_status = exit_done;
    const std::optional<Json> total = ask_usage(options, options.name, endpoints, exit_status);
    const std::optional<Folders> folders =
        total ? list_folders(options, endpoints, exit_status) : std::nullopt;
    if (!total || !folders) {
        return exit_status;
    }
    std::vector<Json> counted;
    for (const std::string& prefix : folders->prefixes) {
        const std::optional<Json> usage = ask_usage(options, prefix, endpoints, exit_status);
        if (!usage) {
            return exit_status;
        }
        counted.emplace_back(with_bytes("prefix", prefix)).update(*usage);
    }
    std::ranges::sort(counted, [](const Json& a, const Json& b) {
        return std::pair(number_of(b, "bytes"), name_of(a, "prefix")) <
               std::pair(number_of(a, "bytes"), name_of(b, "prefix"));
    });
    Json report = with_bytes("prefix", options.name);
    report.update(*total);
    report["folders"] = std::move(counted);
    if (folders->is_truncated) {
        report["truncated"] = true;
        complain("there are too many names to look at every folder; choose a longer PREFIX");
    }
    return printed(options.json
                       ? json_line(report.dump(-1, ' ', false, Json::error_handler_t::replace))
                       : usage_text(report));
}

}  // namespace cairn::client
