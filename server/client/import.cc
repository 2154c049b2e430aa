#include "server/client/import.h"

#include <cstdio>
#include <iostream>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/client/expiry.h"
#include "server/client/failure.h"
#include "server/client/output.h"
#include "server/client/request.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

using server::in_quotes;

struct ImportedValue {
    std::string name;
    std::string lease;                      // empty: none
    std::optional<std::int64_t> expire_ns;  // UTC
    Json put;                               // name and content
    std::size_t line_bytes = 0;
};

server::ParseResult<ImportedValue> parse_exported(const std::string& line) {
    const Json json = parse_json(line);
    ImportedValue value{.name = name_of(json),
                        .lease = name_of(json, "lease"),
                        .expire_ns = server::parse_rfc3339(string_of(json, "expire")),
                        .line_bytes = line.size()};
    if (value.name.empty() || !value_bytes(json)) {
        return server::parse_error("is not a value that cairn export wrote");
    }
    if ((!member_of(json, "lease").is_null() || json.contains("lease_base64")) &&
        (!fsm::is_storable_name(value.lease) || value.lease == value.name)) {
        return server::parse_error("has a \"lease\" that is not the name of another value");
    }
    if (json.contains("ttl") || (!member_of(json, "expire").is_null() && !value.expire_ns)) {
        return server::parse_error(
            "has an invalid expiry; write it as \"expire\":\"2030-01-31T12:00:00.000Z\"");
    }
    const char* const member = json.contains("value_base64") ? "value_base64" : "value";
    value.put = with_bytes("name", value.name);
    value.put[member] = json[member];
    return value;
}

class Import {
 public:
    Import(Options options, Endpoints& endpoints)
        : options_(std::move(options)), endpoints_(endpoints) {
        options_.verb = Verb::transact;
    }

    void take(ImportedValue value);
    // Sends the rest, and prints what was done. Returns the exit status.
    int finish();
    bool has_failed() const { return exit_status_ != exit_done; }

 private:
    static constexpr std::size_t operations_max = 100;
    static constexpr std::size_t bytes_max = std::size_t{256} << 10U;

    struct LeftOut {
        std::string first_name;
        std::uint64_t count = 0;
    };

    void add(ImportedValue value);
    void flush();
    // Drops the values of the batch that have expired.
    Json operations();
    const NodeClock& clock();
    // Drops the values that made a transaction fail. False: that wasn't the reason.
    bool drop_failed(const Asked& asked);
    void leave_out(const ImportedValue& value, bool lease_exists);
    std::string summary(std::uint64_t without_lease) const;

    Options options_;
    Endpoints& endpoints_;
    std::optional<NodeClock> clock_;
    std::vector<ImportedValue> batch_;
    std::set<std::string> batch_names_;
    std::size_t batch_bytes_ = 0;
    // By name. They wait for the end of the input, because their leases can be anywhere in it.
    std::map<std::string, ImportedValue> tied_;
    std::set<std::string> expiring_;           // names in the input
    std::map<std::string, LeftOut> left_out_;  // by what is wrong with the lease
    std::uint64_t imported_ = 0;
    std::uint64_t kept_ = 0;
    std::uint64_t expired_ = 0;
    std::uint64_t lease_expired_ = 0;
    int exit_status_ = exit_done;
};

void Import::take(ImportedValue value) {
    if (value.expire_ns) {
        expiring_.insert(value.name);
    }
    // Of two lines for one name, the first wins, or with --replace the last.
    if (tied_.contains(value.name) && !options_.replace) {
        ++kept_;
        return;
    }
    imported_ += tied_.erase(value.name);
    if (value.lease.empty()) {
        add(std::move(value));
    } else {
        std::string name = value.name;
        tied_.emplace(std::move(name), std::move(value));
    }
}

void Import::add(ImportedValue value) {
    if (batch_.size() == operations_max || batch_bytes_ + value.line_bytes > bytes_max ||
        batch_names_.contains(value.name)) {
        flush();
    }
    batch_names_.insert(value.name);
    batch_bytes_ += value.line_bytes;
    batch_.push_back(std::move(value));
}

const NodeClock& Import::clock() {
    if (!clock_) {
        // Any response will do, also an error.
        const Asked asked =
            endpoints_.ask(make_question({.verb = Verb::status}, {}), Repeat::harmless);
        if (asked.reply.status == 0) {
            exit_status_ = fail(options_, asked);
        }
        clock_.emplace(asked.reply);
    }
    return *clock_;
}

Json Import::operations() {
    Json puts = Json::array();
    std::vector<ImportedValue> alive;
    for (ImportedValue& value : batch_) {
        Json put = value.put;
        if (value.expire_ns) {
            const std::optional<std::string> ttl = clock().ttl_until(*value.expire_ns);
            if (!ttl) {
                ++expired_;
                continue;
            }
            put["ttl"] = *ttl;
        }
        if (!value.lease.empty()) {
            set_bytes(put, "lease", value.lease);
        }
        if (!options_.replace) {
            put["create"] = true;
        }
        puts.push_back(Json{{"put", std::move(put)}});
        alive.push_back(std::move(value));
    }
    batch_ = std::move(alive);
    return puts;
}

void Import::flush() {
    while (!has_failed()) {
        const Json body{{"operations", operations()}};
        if (batch_.empty() || has_failed()) {
            break;
        }
        options_.idempotency_key = new_idempotency_key();
        const Asked asked = endpoints_.ask(make_question(options_, body.dump()), Repeat::keyed);
        if (asked.verdict.exit_status == exit_done) {
            imported_ += batch_.size();
            break;
        }
        if (!drop_failed(asked)) {
            exit_status_ = fail(options_, asked);
        }
    }
    batch_.clear();
    batch_names_.clear();
    batch_bytes_ = 0;
}

bool Import::drop_failed(const Asked& asked) {
    const Json answer = parse_json(asked.reply.body);
    std::set<std::uint64_t> existing;      // numbers of operations
    std::map<std::uint64_t, bool> untied;  // whether the lease exists
    for (const Json& failure : member_of(answer, "failed")) {
        const std::uint64_t number = number_of(failure, "operation");
        const std::string name = name_of(failure);
        const bool exists = number_of(failure, "current_index") != 0;
        if (number < batch_.size() && name == batch_[number].lease) {
            untied[number] = exists;
        } else if (number < batch_.size() && exists && !options_.replace) {
            existing.insert(number);
        }
    }
    std::vector<ImportedValue> rest;
    for (std::size_t i = 0; i < batch_.size(); ++i) {
        if (existing.contains(i)) {
            ++kept_;
        } else if (untied.contains(i)) {
            leave_out(batch_[i], untied[i]);
        } else {
            rest.push_back(std::move(batch_[i]));
        }
    }
    batch_ = std::move(rest);
    return !existing.empty() || !untied.empty();
}

void Import::leave_out(const ImportedValue& value, bool lease_exists) {
    if (!lease_exists && expiring_.contains(value.lease)) {
        ++lease_expired_;  // so the value would be gone anyway
        return;
    }
    LeftOut& left = left_out_["the lease " + in_quotes(value.lease) +
                              (lease_exists ? " is full, or a lease would have a lease itself"
                                            : " doesn't exist; create it and import again")];
    if (left.count++ == 0) {
        left.first_name = value.name;
    }
}

int Import::finish() {
    flush();
    for (auto& [name, value] : tied_) {
        add(std::move(value));
    }
    flush();
    std::uint64_t without_lease = 0;
    for (const auto& [reason, left] : left_out_) {
        complain(fmt::format("left out {}{}: {}", in_quotes(left.first_name),
                             left.count > 1 ? fmt::format(" and {} more", left.count - 1) : "",
                             reason));
        without_lease += left.count;
    }
    return printed(summary(without_lease),
                   without_lease > 0 && !has_failed() ? exit_refused : exit_status_);
}

std::string Import::summary(std::uint64_t without_lease) const {
    if (options_.json) {
        const Json counts{{"imported", imported_},
                          {"kept", kept_},
                          {"expired", expired_ + lease_expired_},
                          {"without_lease", without_lease}};
        return json_line(counts.dump());
    }
    const auto part = [](const char* verb, std::uint64_t count, const char* which) {
        return count > 0 ? fmt::format(", {} {} {}", verb, count, which) : "";
    };
    return fmt::format("imported {} values{}{}{}{}\n", imported_, part("kept", kept_, "that exist"),
                       part("left out", expired_, "that have expired"),
                       part("left out", lease_expired_, "whose lease has expired"),
                       part("left out", without_lease, "that can't be tied to their lease"));
}

}  // namespace

int import_values(const Options& options, Endpoints& endpoints) {
    Import import(options, endpoints);
    std::string line;
    std::string fault;
    for (std::uint64_t number = 1;
         fault.empty() && !import.has_failed() && std::getline(std::cin, line); ++number) {
        if (line.find_first_not_of(" \t\r") == std::string::npos) {
            continue;
        }
        if (server::ParseResult<ImportedValue> value = parse_exported(line)) {
            import.take(*std::move(value));
        } else {
            fault = fmt::format("line {} {}", number, value.error().text);
        }
    }
    if (std::ferror(stdin) != 0) {
        fault = system_error("standard input");
    }
    if (!fault.empty()) {
        complain(fault);
    }
    const int status = import.finish();
    return fault.empty() ? status : exit_refused;
}

}  // namespace cairn::client
