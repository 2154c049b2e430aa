#include "server/client/import/writer.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/transaction.h"
#include "server/base/printable.h"
#include "server/client/import/formats.h"
#include "server/client/import/report.h"
#include "server/client/session/session.h"
#include "server/client/terminal/progress.h"
#include "server/client/terminal/stop_signals.h"
#include "server/client/values/batch_writer.h"

namespace cairn::client::importing {
namespace {

// Up to this size, an import most likely takes one transaction.
constexpr std::size_t small_batch_bytes_max = std::size_t{256} << 10U;

class Writer {
 public:
    Writer(const Plan& plan, const ImportOptions& options, Target& target, Tally& tally,
           const InputReport& report)
        : plan_(plan),
          replaces_(options.replace),
          target_(target),
          writer_(target.endpoints(), options.comment),
          tally_(tally),
          report_(report) {
        writer_.fit_to(target.limits());
    }

    using Batch = std::vector<Entry>;

    void send(Batch batch);

 private:
    void write(Batch batch);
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
    const InputReport& report_;
};

// Whether a value can't be tied to its lease, although it might be after the batch's values without
// a lease are written. Those can take values out of a full lease, or turn a lease into an ordinary
// value.
bool needs_leases_first(const Asked& asked, const Writer::Batch& batch) {
    std::set<std::string_view> untied;
    for (const Entry& entry : batch) {
        if (entry.lease.empty()) {
            untied.insert(entry.name);
        }
    }
    const Json answer = parse_json(asked.reply.body);
    return !untied.empty() &&
           std::ranges::any_of(member_of(answer, "failed"), [&](const Json& failure) {
               const std::uint64_t number = number_of(failure, "operation");
               return number < batch.size() && name_of(failure) == batch[number].lease &&
                      (number_of(failure, "current_index") != 0 ||
                       untied.contains(batch[number].lease));
           });
}

void Writer::send(Batch batch) {
    if (replaces_ && !is_stop_requested()) {
        drop_equal(batch);
    }
    write(std::move(batch));
}

// Ends, because each round makes the batch smaller.
void Writer::write(Batch batch) {
    for (std::vector<std::string> ttls = ttls_of(batch); !batch.empty(); ttls = ttls_of(batch)) {
        const auto operation_at = [&](std::size_t at) {
            return BatchOperation{
                .name = batch[at].name,
                .value = batch[at].value,
                .index = replaces_ ? std::nullopt : std::optional<std::uint64_t>(0),
                .ttl = ttls[at],
                .lease = batch[at].lease,
                .is_lock = batch[at].is_lock,
                .type = batch[at].type};
        };
        const auto record = [this](std::size_t count, const CommitResult& committed) {
            tally_.imported += count;
            tally_.indexes.push_back(committed.index);
            return true;
        };
        auto [end, applied_count, failed_count, asked] =
            writer_.write({batch.size(), operation_at}, record);
        batch.erase(batch.begin(), batch.begin() + static_cast<std::ptrdiff_t>(applied_count));
        if (end == BatchWriter::Outcome::End::interrupted) {
            throw Failure("interrupted: " + stop_text(batch.front(), 0));
        }
        if (end == BatchWriter::Outcome::End::complete) {
            return;
        }
        if (needs_leases_first(asked, batch)) {
            const auto tied = std::ranges::find_if(
                batch, [](const Entry& entry) { return !entry.lease.empty(); });
            Batch untied(std::make_move_iterator(batch.begin()), std::make_move_iterator(tied));
            batch.erase(batch.begin(), tied);
            write(std::move(untied));
        } else if (!drop_failed(asked, batch)) {
            std::string where = stop_text(batch.front(), asked.verdict.unknown ? failed_count : 0);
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

void for_each_batch(const Plan& plan, const char* verb, Target& target, Tally& tally,
                    const std::function<void(std::vector<Entry>)>& sink) {
    BatchWriter sizes(target.endpoints());
    sizes.fit_to(target.limits());
    Progress progress(verb, plan.totals().count);
    std::vector<Entry> batch;
    std::size_t batch_bytes = 0;
    plan.visit([&](Entry& entry, bool is_overruled) {
        if (target.is_expired(entry)) {
            ++tally.expired;
        } else if (is_overruled) {
            tally.count_overruled();
        } else if (entry.lease == entry.name) {  // the prefix has made the value its own lease
            tally.leave_out(entry, true, plan);
        } else {
            const std::size_t bytes = entry.name.size() + entry.value.size() + entry.lease.size();
            const std::size_t count = batch.size();
            if (count > 0 &&
                (count == sizes.operations_max() || batch_bytes + bytes > sizes.bytes_max())) {
                sink(std::exchange(batch, {}));
                progress.advance(count, std::exchange(batch_bytes, 0));
            }
            batch_bytes += bytes;
            batch.push_back(std::move(entry));
        }
        return true;
    });
    sink(std::move(batch));
}

bool is_small(const Plan::Totals& totals) {
    return totals.count <= fsm::small_transaction_operations_max && totals.tied_count == 0 &&
           totals.stored_bytes <= small_batch_bytes_max;
}

void write_plan(const Plan& plan, const ImportOptions& options, Target& target, Tally& tally,
                const InputReport& report) {
    if (!is_small(plan.totals())) {
        defer_stop_signals();
    }
    Writer writer(plan, options, target, tally, report);
    for_each_batch(plan, "wrote", target, tally,
                   [&](Writer::Batch batch) { writer.send(std::move(batch)); });
}

}  // namespace cairn::client::importing
