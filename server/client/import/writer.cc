#include "server/client/import/writer.h"

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/transaction.h"
#include "server/base/printable.h"
#include "server/client/api/batch_writer.h"
#include "server/client/import/formats.h"
#include "server/client/import/report.h"
#include "server/client/import/spool.h"
#include "server/client/processes/stop_signals.h"

namespace cairn::client::importing {
namespace {

constexpr std::size_t batch_bytes_max = std::size_t{256} << 10U;

class Writer {
 public:
    Writer(const Plan& plan, bool replaces, Target& target, Tally& tally, const Report& report)
        : plan_(plan),
          replaces_(replaces),
          target_(target),
          writer_(target.endpoints()),
          tally_(tally),
          report_(report) {}

    void run();

 private:
    using Batch = std::vector<Entry>;

    void send(Batch batch);
    // Drops the values that the cluster has already, so that watchers get no events for them.
    void drop_equal(Batch& batch);
    // Drops the values that have expired.
    std::vector<std::string> ttls_of(Batch& batch);
    // Drops the values that made a transaction fail. False: that wasn't the reason.
    bool drop_failed(const Asked& asked, Batch& batch);
    std::string stop_text(const Entry& first, std::size_t unknown_count) const;

    const Plan& plan_;
    bool replaces_;
    Target& target_;
    BatchWriter writer_;
    Tally& tally_;
    const Report& report_;
};

void Writer::run() {
    if (!is_one_transaction(plan_.totals())) {
        defer_stop_signals();
    }
    Progress progress("wrote", plan_.totals().count);
    Batch batch;
    Batching batching;
    std::size_t batch_bytes = 0;
    plan_.visit([&](Entry& entry, bool is_overruled) {
        if (target_.is_expired(entry)) {
            ++tally_.expired;
        } else if (is_overruled) {
            tally_.count_overruled();
        } else if (entry.lease == entry.name) {  // through the prefix
            tally_.leave_out(entry, true, plan_);
        } else {
            if (batching.starts_next(entry)) {
                const std::size_t count = batch.size();
                send(std::exchange(batch, {}));
                progress.advance(count, std::exchange(batch_bytes, 0));
            }
            batch_bytes += entry.value.size();
            batch.push_back(std::move(entry));
        }
        return true;
    });
    send(std::move(batch));
}

// Ends, because each round makes the batch smaller.
void Writer::send(Batch batch) {
    if (is_stop_requested() && !batch.empty()) {
        throw Failure("interrupted: " + stop_text(batch.front(), 0));
    }
    if (replaces_) {
        drop_equal(batch);
    }
    for (std::vector<std::string> ttls = ttls_of(batch); !batch.empty(); ttls = ttls_of(batch)) {
        const auto operation_at = [&](std::size_t at) {
            return BatchOperation{
                .name = batch[at].name,
                .value = batch[at].value,
                .index = replaces_ ? std::nullopt : std::optional<std::uint64_t>(0),
                .ttl = ttls[at],
                .lease = batch[at].lease};
        };
        auto [count, asked, committed] = writer_.send({batch.size(), operation_at}, 0);
        if (asked.verdict.exit_status == exit_done) {
            tally_.imported += count;
            tally_.indexes.push_back(committed.index);
            batch.erase(batch.begin(), batch.begin() + static_cast<std::ptrdiff_t>(count));
        } else if (!drop_failed(asked, batch)) {
            std::string where = stop_text(batch.front(), asked.verdict.unknown ? count : 0);
            throw RequestFailure{std::move(asked), std::move(where)};
        }
    }
}

void Writer::drop_equal(Batch& batch) {
    std::map<std::string, ExistingValue> existing;
    try {
        target_.look_up(batch, existing);
    } catch (RequestFailure& failure) {
        failure.where = stop_text(batch.front(), 0);
        throw;
    }
    tally_.kept +=
        std::erase_if(batch, [&](const Entry& entry) { return existing[entry.name].is_equal; });
}

std::vector<std::string> Writer::ttls_of(Batch& batch) {
    std::vector<std::string> ttls;
    Batch alive;
    alive.reserve(batch.size());
    for (Entry& entry : batch) {
        if (std::optional<std::string> ttl = target_.ttl_of(entry)) {
            ttls.push_back(*std::move(ttl));
            alive.push_back(std::move(entry));
        } else {
            ++tally_.expired;
        }
    }
    batch = std::move(alive);
    return ttls;
}

bool Writer::drop_failed(const Asked& asked, Batch& batch) {
    const Json answer = parse_json(asked.reply.body);
    std::set<std::uint64_t> existing;      // numbers of operations
    std::map<std::uint64_t, bool> untied;  // whether the lease exists
    for (const Json& failure : member_of(answer, "failed")) {
        const std::uint64_t number = number_of(failure, "operation");
        const bool exists = number_of(failure, "current_index") != 0;
        if (number < batch.size() && name_of(failure) == batch[number].lease) {
            untied[number] = exists;
        } else if (number < batch.size() && exists && !replaces_) {
            existing.insert(number);
        }
    }
    Batch rest;
    for (std::size_t i = 0; i < batch.size(); ++i) {
        if (existing.contains(i)) {
            ++tally_.kept;
        } else if (untied.contains(i)) {
            tally_.leave_out(batch[i], untied[i], plan_);
        } else {
            rest.push_back(std::move(batch[i]));
        }
    }
    batch = std::move(rest);
    return !existing.empty() || !untied.empty();
}

std::string Writer::stop_text(const Entry& first, std::size_t unknown_count) const {
    const char* const before = tally_.indexes.empty()           ? "nothing was written before it"
                               : plan_.totals().tied_count == 0 ? "the values before it are written"
                               : first.lease.empty()
                                   ? "the values before it are written, except those with a lease"
                                   : "the values before it and all without a lease are written";
    const std::string others =
        unknown_count > 1 ? fmt::format(" and {} more", unknown_count - 1) : "";
    return fmt::format("{}: stopped at {}{} ({})", report_.place_text(first.place),
                       server::in_quotes(first.name), others, before);
}

}  // namespace

bool Batching::starts_next(const Entry& entry) {
    const std::size_t entry_bytes = entry.name.size() + entry.value.size() + entry.lease.size();
    // A lease must exist before the transaction that uses it.
    const bool is_next = count_ > 0 && (count_ == fsm::transaction_operations_max ||
                                        size_bytes_ + entry_bytes > batch_bytes_max ||
                                        is_tied_ == entry.lease.empty());
    count_ = (is_next ? 0 : count_) + 1;
    size_bytes_ = (is_next ? 0 : size_bytes_) + entry_bytes;
    is_tied_ = !entry.lease.empty();
    return is_next;
}

bool is_one_transaction(const Plan::Totals& totals) {
    return totals.count <= fsm::transaction_operations_max && totals.tied_count == 0 &&
           totals.stored_bytes <= batch_bytes_max;
}

void write_plan(const Plan& plan, bool replaces, Target& target, Tally& tally,
                const Report& report) {
    Writer(plan, replaces, target, tally, report).run();
}

}  // namespace cairn::client::importing
