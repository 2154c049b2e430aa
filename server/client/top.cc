#include "server/client/top.h"

#include <algorithm>
#include <cstdlib>
#include <future>
#include <initializer_list>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "server/client/failure.h"
#include "server/client/member_address.h"
#include "server/client/output.h"

namespace cairn::client {
namespace {

constexpr std::chrono::milliseconds top_interval{2'000};

struct NodeFailure {
    std::string reason;
    int exit_status = exit_unavailable;
};

// Both by the id of a member.
struct Survey {
    std::map<std::uint64_t, Json> reports;  // responses to GET /v1/clients
    std::map<std::uint64_t, NodeFailure> failures;
};

Asked ask_members(Endpoints& endpoints) {
    return endpoints.ask({.target = "/v1/cluster"}, Repeat::harmless);
}

NodeFailure node_failure(const server::HttpReply& reply) {
    const Verdict verdict = judge(reply, Repeat::harmless, false);
    if (verdict.exit_status == exit_not_found) {
        return {"it is too old to report its clients; upgrade it", exit_refused};
    }
    return verdict.exit_status == exit_done ? NodeFailure{"something else responds at its address"}
                                            : NodeFailure{verdict.reason, verdict.exit_status};
}

// Asks all members at once. It also asks the user's endpoints, because the addresses that members
// advertise may be of another network.
Survey survey_members(const Options& options, Endpoints& endpoints, const Asked& members) {
    const server::HttpPatience patience{
        .timeout = options.has_timeout ? options.timeout : top_interval,
        .answer_bytes_max = std::size_t{16} << 20U};
    std::map<std::string, std::shared_future<server::HttpReply>> replies;  // by address
    const auto ask = [&](const server::Endpoint& address) {
        std::shared_future<server::HttpReply>& reply = replies[address.text()];
        if (!reply.valid()) {
            reply = std::async(std::launch::async,
                               [client = endpoints.client(), address, patience]() mutable {
                                   return client.ask(address, {.target = "/v1/clients"}, patience);
                               });
        }
        return reply;
    };
    const Json cluster = parse_json(members.reply.body);
    std::map<std::uint64_t, std::shared_future<server::HttpReply>> by_member;
    for (const Json& member : member_of(cluster, "members")) {
        std::shared_future<server::HttpReply>& reply = by_member[number_of(member, "id")];
        if (const auto address = member_address(member, members.endpoint)) {
            reply = ask(*address);
        }
    }
    by_member[number_of(cluster, "node")] = ask(members.endpoint);
    std::ranges::for_each(options.endpoints, ask);

    Survey survey;
    for (const auto& [address, reply] : replies) {
        Json report = parse_json(reply.get().body);
        const std::uint64_t node = number_of(report, "node");
        if (by_member.contains(node) && member_of(report, "clients").is_array()) {
            survey.reports[node] = std::move(report);
        }
    }
    for (const auto& [node, reply] : by_member) {
        if (!survey.reports.contains(node)) {
            survey.failures[node] =
                reply.valid() ? node_failure(reply.get())
                              : NodeFailure{"it has no usable address; add it to --endpoint"};
        }
    }
    return survey;
}

// `sum` is null, or an entry of the same kind.
void add_figures(const Json& entry, std::initializer_list<const char*> keys, Json& sum) {
    if (sum.is_null()) {
        sum = entry.is_object() ? entry : Json::object();
        return;
    }
    for (const char* const key : keys) {
        sum[key] = number_of(sum, key) + number_of(entry, key);
    }
}

void add_client(const Json& client, std::uint64_t node, Json& sum) {
    add_figures(client,
                {"load", "connections", "watches", "memory_bytes", "reads", "writes", "refused",
                 "bytes_in", "bytes_out"},
                sum);
    Json addresses = Json::array();
    for (const Json* const holder : {&std::as_const(sum), &client}) {
        for (const Json& address : member_of(*holder, "addresses")) {
            if (address.is_string() &&
                std::find(addresses.begin(), addresses.end(), address) == addresses.end()) {
                addresses.push_back(address);
            }
        }
    }
    sum["addresses"] = std::move(addresses);
    Json nodes = member_of(sum, "nodes").is_array() ? sum["nodes"] : Json::array();
    nodes.push_back(node);
    sum["nodes"] = std::move(nodes);
}

template <class Key, class Weight>
Json heaviest_first(const std::map<Key, Json>& entries, Weight weight_of) {
    std::multimap<std::uint64_t, const Json*, std::greater<>> sorted;
    for (const auto& [key, entry] : entries) {
        sorted.emplace(weight_of(entry), &entry);
    }
    Json list = Json::array();
    for (const auto& [weight, entry] : sorted) {
        list.push_back(*entry);
    }
    return list;
}

// What --json prints.
// With a `store`, it leaves out the others.
Json combined_report(const Survey& survey, const std::string& store) {
    Json all = {{"nodes", Json::array()}, {"missing", Json::array()}};
    std::map<std::pair<std::string, std::string>, Json> clients;
    std::map<std::tuple<std::string, std::string, bool>, Json> names;
    for (const auto& [node, report] : survey.reports) {
        all["nodes"].push_back(node);
        for (const Json& client : member_of(report, "clients")) {
            add_client(client, node,
                       clients[{string_of(client, "store"), string_of(client, "id")}]);
        }
        for (const Json& name : member_of(report, "names")) {
            add_figures(name, {"reads", "writes"},
                        names[{string_of(name, "store"), name_of(name),
                               member_of(name, "truncated") == true}]);
        }
    }
    const auto is_of_other_store = [&store](const auto& entry) {
        const std::string& own = std::get<0>(entry.first);
        return !store.empty() && store != (own.empty() ? "default" : own);
    };
    std::erase_if(clients, is_of_other_store);
    std::erase_if(names, is_of_other_store);
    for (const auto& [node, failure] : survey.failures) {
        all["missing"].push_back({{"node", node}, {"detail", failure.reason}});
    }
    all["clients"] = heaviest_first(clients, [](const Json& it) { return number_of(it, "load"); });
    all["names"] = heaviest_first(
        names, [](const Json& it) { return number_of(it, "reads") + number_of(it, "writes"); });
    return all;
}

// Replaces what the terminal shows. It leaves no mode on, so Ctrl-C needs no cleanup.
std::string top_screen(const Json& report) {
    winsize size{};
    const bool has_size = ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0;
    const std::size_t rows = has_size ? size.ws_row : 24;
    const std::string text = top_text(report, rows - 1);
    std::string screen = "\x1b[H\x1b[?7l";  // to the top left; long lines are cut
    std::size_t start = 0;
    for (std::size_t row = 1; row < rows && start < text.size(); ++row) {
        const std::size_t end = text.find('\n', start) + 1;
        screen += "\x1b[K" + text.substr(start, end - start);
        start = end;
    }
    return screen + "\x1b[?7h\x1b[J";
}

bool can_redraw() {
    const char* const type = std::getenv("TERM");  // NOLINT(concurrency-mt-unsafe): none sets it
    return is_terminal() && (type == nullptr || std::string_view(type) != "dumb");
}

}  // namespace

int show_top(const Options& options, Endpoints& endpoints) {
    Asked members = ask_members(endpoints);
    if (members.verdict.exit_status != exit_done) {
        return fail(options, members);
    }
    if (number_of(parse_json(members.reply.body), "node") == 0) {
        return foreign_answer(members);
    }
    Endpoints impatient = endpoints.copy(top_interval, {});
    for (bool is_first = true;; is_first = false) {
        const Survey survey = survey_members(options, endpoints, members);
        if (survey.reports.empty()) {
            const auto& [node, failure] = *std::ranges::min_element(
                survey.failures, {}, [](const auto& each) { return each.second.exit_status; });
            if (is_first || failure.exit_status != exit_unavailable) {
                complain(fmt::format("node {}: {}", node, failure.reason));
                return failure.exit_status;
            }
        }
        const Json report = combined_report(survey, options.store);
        const std::string text =
            options.json   ? json_line(report.dump(-1, ' ', false, Json::error_handler_t::replace))
            : options.once ? top_text(report, SIZE_MAX)
            : can_redraw() ? top_screen(report)
                           : top_text(report, SIZE_MAX) + "\n";
        if (const int status = printed(text); status != exit_done || options.once) {
            return status;
        }
        endpoints.pause(top_interval);
        // If this fails, the members that it knows may still respond.
        if (Asked now = ask_members(impatient); now.verdict.exit_status == exit_done) {
            members = std::move(now);
        }
    }
}

void add_last_used(const Options& options, Endpoints& endpoints, Json& tokens) {
    if (tokens.empty()) {
        return;
    }
    const Asked members = ask_members(endpoints);
    if (members.verdict.exit_status != exit_done) {
        complain("the times of last use are missing: " + members.verdict.reason);
        return;
    }
    const Survey survey = survey_members(options, endpoints, members);
    for (const auto& [node, failure] : survey.failures) {
        complain(fmt::format("the times of last use leave out node {}: {}", node, failure.reason));
    }
    std::map<std::string, std::string>
        latest;  // by id; the times have one format, and sort as text
    for (const auto& [node, report] : survey.reports) {
        for (const Json& token : member_of(report, "tokens")) {
            std::string& time = latest[string_of(token, "id")];
            time = std::max(time, string_of(token, "last_used"));
        }
    }
    for (Json& token : tokens) {
        if (const auto found = latest.find(string_of(token, "id"));
            found != latest.end() && token.is_object()) {
            token["last_used"] = found->second;
        }
    }
}

}  // namespace cairn::client
