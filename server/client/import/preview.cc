#include "server/client/import/preview.h"

#include <map>
#include <span>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/transaction.h"
#include "server/base/json_text.h"
#include "server/base/printable.h"
#include "server/client/output.h"
#include "server/client/text.h"

namespace cairn::client::importing {
namespace {

class Preview {
 public:
    Preview(const Plan& plan, const Options& options, Target& target, Tally& tally)
        : plan_(plan), options_(options), target_(target), tally_(tally) {}

    std::int64_t run();

 private:
    struct Planned {
        Entry entry;  // without its value
        std::uint64_t size_bytes = 0;
    };
    struct Stored {
        std::uint64_t size_bytes = 0;
        bool is_tied = false;
    };

    void flush();
    void look_up(std::span<const std::string> names);
    // Counts it. Returns what would be done; null if it would be left out.
    const char* decide(const Planned& planned);
    // Whether the lease would have a lease itself. None: it wouldn't exist.
    std::optional<bool> is_lease_tied(const std::string& name) const;

    const Plan& plan_;
    const Options& options_;
    Target& target_;
    Tally& tally_;
    std::vector<Planned> batch_;
    std::map<std::string, Stored> stored_;  // of the names and leases in `batch_`
    std::int64_t growth_bytes_ = 0;
};

std::int64_t Preview::run() {
    Progress progress("compared", plan_.totals().count);
    plan_.visit([&](Entry& entry, bool is_overruled) {
        progress.advance(1, entry.value.size());
        if (target_.is_expired(entry)) {
            ++tally_.expired;
        } else if (is_overruled) {
            tally_.count_overruled();
        } else {
            const std::uint64_t size_bytes =
                stored_bytes(entry.name, std::exchange(entry.value, {}), entry.lease);
            batch_.push_back({std::move(entry), size_bytes});
        }
        if (batch_.size() == fsm::transaction_operations_max) {
            flush();
        }
        return true;
    });
    flush();
    return growth_bytes_;
}

void Preview::flush() {
    std::vector<std::string> names;
    std::vector<std::string> leases;
    for (const Planned& planned : batch_) {
        names.push_back(planned.entry.name);
        if (!planned.entry.lease.empty()) {
            leases.push_back(planned.entry.lease);
        }
    }
    look_up(names);
    look_up(leases);
    std::string lines;
    for (const Planned& planned : batch_) {
        const char* const action = decide(planned);
        if (action == nullptr || !options_.dry_run) {
            continue;
        }
        if (options_.json) {
            Json line = with_bytes("name", planned.entry.name);
            line["action"] = action;
            lines += json_line(line.dump());
        } else {
            lines += fmt::format("{:7} {}\n", action, server::printable(planned.entry.name));
        }
    }
    if (!print(lines)) {
        throw Failure("the dry run is incomplete");
    }
    batch_.clear();
    stored_.clear();
}

void Preview::look_up(std::span<const std::string> names) {
    if (names.empty()) {
        return;
    }
    std::string operations;
    for (const std::string& name : names) {
        operations += "{\"get\":{";
        server::append_bytes_member("name", name, operations);
        operations += "}},";
    }
    Asked asked = target_.transact(operations, Repeat::harmless);
    // The values are too large for one response, or the names for one request.
    if ((asked.reply.status == 400 || asked.reply.status == 413) && names.size() > 1) {
        look_up(names.first(names.size() / 2));
        look_up(names.subspan(names.size() / 2));
        return;
    }
    if (asked.verdict.exit_status != exit_done) {
        throw RequestFailure{std::move(asked), {}};
    }
    const Json answer = parse_json(asked.reply.body);
    const Json& results = member_of(answer, "results");
    if (!results.is_array() || results.size() != names.size()) {
        throw Failure(asked.endpoint.text() +
                      ": the response is not from a Cairn node; check --endpoint");
    }
    for (std::size_t i = 0; i < names.size(); ++i) {
        if (const std::optional<std::string> value = value_bytes(results[i])) {
            const std::string lease = name_of(results[i], "lease");
            stored_[names[i]] = {stored_bytes(names[i], *value, lease), !lease.empty()};
        }
    }
}

std::optional<bool> Preview::is_lease_tied(const std::string& name) const {
    const auto stored = stored_.find(name);
    const std::optional<Entry> planned = plan_.find(name);
    if (planned && !target_.is_expired(*planned) && (options_.replace || stored == stored_.end())) {
        return !planned->lease.empty();
    }
    return stored != stored_.end() ? std::optional(stored->second.is_tied) : std::nullopt;
}

const char* Preview::decide(const Planned& planned) {
    const Entry& entry = planned.entry;
    const auto stored = stored_.find(entry.name);
    const bool exists = stored != stored_.end();
    if (exists && !options_.replace) {
        ++tally_.kept;
        return "keep";
    }
    if (!entry.lease.empty()) {
        if (const std::optional<bool> is_tied = is_lease_tied(entry.lease); is_tied != false) {
            tally_.leave_out(entry, is_tied.has_value(), plan_);
            return nullptr;
        }
    }
    ++tally_.imported;
    ++(exists ? tally_.replaced : tally_.created);
    growth_bytes_ += static_cast<std::int64_t>(planned.size_bytes) -
                     static_cast<std::int64_t>(exists ? stored->second.size_bytes : 0);
    return exists ? "replace" : "create";
}

}  // namespace

std::int64_t preview(const Plan& plan, const Options& options, Target& target, Tally& tally) {
    return Preview(plan, options, target, tally).run();
}

}  // namespace cairn::client::importing
