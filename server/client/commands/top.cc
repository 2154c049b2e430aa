// `cairn top`: what the nodes know about their clients, for all nodes together.
#include <algorithm>
#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include <spdlog/fmt/fmt.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "server/base/byte_size.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"
#include "server/client/session/members.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

constexpr std::chrono::milliseconds top_interval{2'000};

Rows client_rows(const Json& clients) {
    std::map<std::pair<std::string, std::string>, std::size_t> name_counts;  // by store and name
    for (const Json& client : clients) {
        ++name_counts[{shown(client, "store"), shown(client, "token")}];
    }
    Rows rows{{"TOKEN", "READS", "WRITES", "REFUSED", "IN", "OUT", "CONNS", "WATCHES", "MEMORY",
               "ADDRESSES"}};
    for (const Json& client : clients) {
        const std::string name = shown(client, "token");
        rows.push_back(
            {name.empty()                                      ? "(none)"
             : name_counts[{shown(client, "store"), name}] > 1 ? name + " " + shown(client, "id")
                                                               : name,
             shown(client, "reads"), shown(client, "writes"), shown(client, "refused"),
             server::byte_size_text(number_of(client, "bytes_in")),
             server::byte_size_text(number_of(client, "bytes_out")), shown(client, "connections"),
             shown(client, "watches"), server::byte_size_text(number_of(client, "memory_bytes")),
             or_dash(comma_list(member_of(client, "addresses")))});
    }
    return rows;
}

Rows busy_name_rows(const Json& names) {
    Rows rows{{"READS", "WRITES", "NAME"}};
    for (const Json& entry : names) {
        const std::string name = shown(entry, "name");
        rows.push_back({shown(entry, "reads"), shown(entry, "writes"),
                        name.empty() ? "(all names)"
                                     : name + (member_of(entry, "truncated") == true ? "…" : "")});
    }
    return rows;
}

// `rows` are a header and one row for each of the `entries`.
void add_store_column(const Json& entries, Rows& rows) {
    auto row = rows.begin();
    row->insert(row->begin(), "STORE");
    for (const Json& entry : entries) {
        const std::string store = shown(entry, "store");
        ++row;
        row->insert(row->begin(), store.empty() ? "default" : store);
    }
}

bool has_any_store(const Json& entries) {
    return std::any_of(entries.begin(), entries.end(),
                       [](const Json& entry) { return entry.contains("store"); });
}

// The tables get fewer rows if the text would exceed `lines_max`.
std::string top_text(const Json& report, std::size_t lines_max) {
    const Json& nodes = member_of(report, "nodes");
    const Json& missing = member_of(report, "missing");
    std::string text = nodes.empty() ? "No node responds.\n"
                                     : fmt::format("The last minute on node{} {}\n",
                                                   nodes.size() == 1 ? "" : "s", comma_list(nodes));
    for (const Json& node : missing) {
        text += fmt::format("Without node {}: {}\n", shown(node, "node"), shown(node, "detail"));
    }
    Rows clients = client_rows(member_of(report, "clients"));
    Rows names = busy_name_rows(member_of(report, "names"));
    if (has_any_store(member_of(report, "clients")) || has_any_store(member_of(report, "names"))) {
        add_store_column(member_of(report, "clients"), clients);
        add_store_column(member_of(report, "names"), names);
    }
    // Each table gets half of the lines, and what the other doesn't need.
    const std::size_t left = lines_max - std::min(lines_max, missing.size() + 3);
    clients.resize(std::min(clients.size(), left - std::min(names.size(), left / 2)));
    names.resize(std::min(names.size(), left - clients.size()));
    return text + "\n" + table(clients) + "\n" + table(names);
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

// Returns what --json prints. With a `store`, it leaves out the others.
Json combined_report(const MemberReports& survey, const std::string& store) {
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

class TopCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        app.add_flag("--once", is_once_, "Print them once, instead of every 2 seconds");
    }

    int run(Session& session) override {
        auto cluster = call_or_throw(session, GetCluster());
        Endpoints impatient = session.endpoints.copy(top_interval, {});
        for (bool is_first = true;; is_first = false) {
            const MemberReports survey = survey_clients(session, cluster);
            if (survey.reports.empty()) {
                const auto& [node, failure] = *std::ranges::min_element(
                    survey.failures, {}, [](const auto& each) { return each.second.exit_status; });
                if (is_first || failure.exit_status != exit_unavailable) {
                    complain(fmt::format("node {}: {}", node, failure.reason));
                    return failure.exit_status;
                }
            }
            const Json report = combined_report(survey, session.connection.store);
            const std::string text =
                session.json
                    ? json_line(report.dump(-1, ' ', false, Json::error_handler_t::replace))
                : is_once_     ? top_text(report, SIZE_MAX)
                : can_redraw() ? top_screen(report)
                               : top_text(report, SIZE_MAX) + "\n";
            if (const int status = printed(text); status != exit_done || is_once_) {
                return status;
            }
            session.endpoints.pause(top_interval);
            // If this fails, the members that it knows may still respond.
            if (auto now = call(impatient, GetCluster())) {
                cluster = std::move(now);
            }
        }
    }

    bool is_once_ = false;
};

}  // namespace

void add_top_commands(CommandSet& commands) {
    commands.add<TopCommand>("Cluster", "top", "Show the busiest clients and names of all nodes");
}

}  // namespace cairn::client
