#include "tests/support/value_model.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "tests/support/etcd_model.h"
#include "tests/support/model_conditions.h"
#include "tests/support/model_text.h"

namespace cairn::fsm::test {

namespace {

using server::v1::Transaction;
using server::v1::TransactionOperation;

constexpr std::int64_t kept_ns = 600'000'000'000;

std::int64_t ns_of(const google::protobuf::Duration& duration) {
    return duration.seconds() * 1'000'000'000 + duration.nanos();
}

std::string short_text_of(const ModelValue& value) {
    return short_text(value.bytes, value.index, value.lease);
}

}  // namespace

std::string ModelValue::text() const {
    return long_text(bytes, index, lease, deadline_ns);
}

std::string ValueModel::apply(Index index, std::int64_t stamp_ns, std::string_view command,
                              const Circumstances& circumstances) {
    events.clear();
    index_ = index;
    circumstances_ = circumstances;
    const bool expires = circumstances.etcd == nullptr && !circumstances.is_suspended;
    for (const auto& [name, value] : values) {
        const bool stops_time = !expires && value.deadline_ns != 0;
        stamp_ns = stops_time ? std::min(stamp_ns, value.deadline_ns - 1) : stamp_ns;
    }
    time_ns = std::max(time_ns, stamp_ns);
    if (expires) {
        if (circumstances.backlog) {
            expire_backlog(*circumstances.backlog);
        } else {
            expire();
        }
    }
    results.expire(time_ns);
    std::string output = run(command);
    forgotten_versions = version_ >= limits_version ? past.make_room() : 0;
    return output;
}

std::map<std::string, std::int64_t> ValueModel::restart_leases(std::int64_t stamp_ns) {
    constexpr std::int64_t ns_per_second = 1'000'000'000;
    std::map<std::string, std::int64_t> deadlines;
    for (auto& [name, value] : values) {
        if (version_ >= etcd_leases_version && name.starts_with(".etcd-leases/")) {
            value.deadline_ns =
                std::max(value.deadline_ns, std::max(stamp_ns, time_ns) +
                                                (std::stol(value.bytes) + 1) * ns_per_second);
            deadlines[name] = value.deadline_ns;
        }
    }
    return deadlines;
}

std::string ValueModel::run(std::string_view command) {
    server::v1::Command parsed;
    if (!parsed.ParseFromArray(command.data(), static_cast<int>(command.size()))) {
        return "invalid";
    }
    is_cluster_full_ = parsed.is_cluster_full();
    comment_bytes_ = version_ >= comments_version ? parsed.comment().size() : 0;
    const bool keeps_expiry =
        std::ranges::any_of(parsed.transaction().transaction().operations(),
                            [](const auto& each) { return each.put().keep_expiry(); });
    if (parsed.has_transaction() &&
        version_ < (keeps_expiry ? attributes_version : transactions_version)) {
        return "invalid";
    }
    if (version_ < counters_version && std::ranges::any_of(
                                           parsed.transaction().transaction().operations(),
                                           [](const auto& each) { return each.has_add(); })) {
        return "invalid";
    }
    if (circumstances_.is_refused) {
        return "refused";
    }
    if (parsed.has_value()) {
        return run_once(parsed.value(), [&] { return run(parsed.value()); });
    }
    if (parsed.has_transaction()) {
        return run_once(parsed.transaction(),
                        [&] { return run(parsed.transaction().transaction()); });
    }
    if (parsed.has_etcd()) {
        return run_within_limits([&] { return run(*circumstances_.etcd); });
    }
    if (parsed.has_version()) {
        run(parsed.version());
    }
    if (parsed.has_evict()) {
        if (version_ < eviction_version) {
            return "invalid";
        }
        results.evict({.outcomes_max = parsed.evict().outcomes_max(),
                       .outcome_bytes_max = parsed.evict().outcome_bytes_max()});
        past.evict(parsed.evict().versions_bytes_max());
    }
    return parsed.has_tokens() ? "?" : "none";
}

void ValueModel::run(const server::v1::VersionCommand& command) {
    version_ = std::max(version_, command.version());
    if (version_ < limits_version) {
        return;
    }
    if (command.has_limits()) {
        const server::v1::Limits& told = command.limits();
        limits = {told.data_bytes_max(), told.versions_bytes_max(), told.outcomes_max(),
                  told.outcome_bytes_max()};
    }
    past.set_limit(limits.versions_bytes_max);
}

std::string ValueModel::run(const EtcdOutcome& outcome) {
    for (const ModelChange& change : outcome.changes) {
        if (const std::optional<ModelKey>& key = change.after) {
            write(change.name,
                  {key->bytes, index_,
                   change.keeps_expiry ? values.at(change.name).deadline_ns : key->deadline_ns,
                   key->lease});
        } else if (values.contains(change.name)) {  // else it ended with its lease
            remove(change.name, "deleted");
        }
    }
    if (!outcome.renewed.empty()) {
        values.at(outcome.renewed).deadline_ns = outcome.renewed_until_ns;
    }
    return "etcd";
}

template <typename Command, typename Run>
std::string ValueModel::run_once(const Command& command, Run run) {
    const std::string& key = command.idempotency_key();
    if (const ResultModel::Kept* const first = results.find(key)) {
        return first->fingerprint == command.idempotency_fingerprint()
                   ? first->output + " replayed of " + std::to_string(first->index)
                   : "mismatch";
    }
    const std::string output = run_within_limits(run);
    if (!key.empty() && output != "invalid" && output != "store full" && output != "grant full") {
        results.keep(key,
                     {.output = output,
                      .fingerprint = command.idempotency_fingerprint(),
                      .deadline_ns = time_ns + kept_ns,
                      .index = index_,
                      .owner = version_ >= strict_access_version ? circumstances_.token_id : 0,
                      .bytes = key.size() + circumstances_.result_bytes},
                     limits);
    }
    return output;
}

// Carries the write out, and takes it back if the data has grown beyond a limit.
template <typename Run>
std::string ValueModel::run_within_limits(Run run) {
    const std::uint64_t bytes_max = is_cluster_full_ ? 0 : limits.data_bytes_max;
    if (bytes_max == Limits::none && circumstances_.grant_bytes_max == Limits::none) {
        return run();
    }
    auto before = std::tuple(values, past, events);
    const std::string& prefix = circumstances_.grant_prefix;
    const std::uint64_t grant_max = std::max(usage(prefix).bytes, circumstances_.grant_bytes_max);
    const std::uint64_t store_max = std::max(usage("").bytes, bytes_max);
    std::string output = run();
    const bool is_grant_full = usage(prefix).bytes > grant_max;
    if (!is_grant_full && usage("").bytes <= store_max) {
        return output;
    }
    std::tie(values, past, events) = std::move(before);
    return is_grant_full ? "grant full" : "store full";
}

std::string ValueModel::run(const server::v1::ValueCommand& command) {
    const auto& input = command.input();
    const std::string& name = command.name();
    const auto& ttl = input.has_set() ? input.set().ttl() : input.update().ttl();
    const bool has_ttl = input.set().has_ttl() || input.update().has_ttl();
    if (has_ttl && ns_of(ttl) <= 0) {
        return "invalid";
    }
    const ModelValue value{input.has_set() ? input.set().value() : input.update().value(), index_,
                           has_ttl ? time_ns + ns_of(ttl) : 0};
    const auto found = values.find(name);
    if (input.has_set()) {
        if (found != values.end() && command.create_only()) {
            return "exists " + std::to_string(found->second.index);
        }
        const std::string output = found != values.end() ? "set " : "created ";
        write(name, value);
        return output + std::to_string(index_);
    }
    if (found == values.end()) {
        return "not found";
    }
    const ModelValue old = kept_of(found->second);
    if (input.has_get()) {
        return "got " + old.text();
    }
    const Index prev_index =
        input.has_update() ? input.update().prev_index() : input.delete_().prev_index();
    if (prev_index != 0 && prev_index != old.index) {
        return "conflict " + std::to_string(old.index);
    }
    if (input.has_update()) {
        write(name, value);
        return "updated " + std::to_string(index_) + " was " + old.text();
    }
    remove(name, "deleted");
    return "removed " + old.text();
}

std::string ValueModel::run(const Transaction& transaction) {
    std::string output = "transaction " + std::to_string(index_) + ":";
    const std::string failures = failed_conditions(values, transaction);
    if (!failures.empty()) {
        return output + failures;
    }
    for (const TransactionOperation& operation : transaction.operations()) {
        output += operation.has_add() ? add(operation) : run(operation);
    }
    return output;
}

std::string ValueModel::run(const TransactionOperation& operation) {
    if (operation.has_put()) {
        const TransactionOperation::Put& put = operation.put();
        std::string output = index_in(values, put.name()) == 0 ? " created " : " put ";
        output += std::to_string(index_);
        // It can have ended with a lease that this transaction deletes.
        if (put.has_prev_index() && values.contains(put.name())) {
            output += " was " + short_text_of(kept_of(values.at(put.name())));
        }
        ModelValue value{put.value(), index_, put.has_ttl() ? time_ns + ns_of(put.ttl()) : 0,
                         put.lease()};
        if (put.keep_expiry()) {
            value.deadline_ns = values.at(put.name()).deadline_ns;
            value.lease = values.at(put.name()).lease;
        }
        write(put.name(), value);
        return output + ";";
    }
    if (operation.has_touch()) {
        auto& [name, value] = *values.find(operation.touch().name());
        const ModelValue old = value;
        value.deadline_ns = time_ns + ns_of(operation.touch().ttl());
        if (old.deadline_ns == 0 && version_ >= ttl_events_version) {
            events.push_back("updated " + name + " " + value.text() + " was " + old.text());
        }
        return " put " + std::to_string(value.index) + ";";
    }
    if (operation.has_get()) {
        const auto found = values.find(operation.get().name());
        if (found == values.end()) {
            return " got nothing;";
        }
        const bool expires = found->second.deadline_ns != 0 && version_ >= attributes_version;
        return " got " + short_text_of(kept_of(found->second)) + (expires ? " expires;" : ";");
    }
    if (operation.has_check()) {
        return " checked;";
    }
    const std::size_t before = events.size();
    const std::string& prefix = operation.delete_prefix().prefix();
    const std::string& name = operation.delete_().name();
    std::vector<std::string> names;
    for (const auto& [other, value] : values) {
        if (operation.has_delete_() ? other == name : other.starts_with(prefix)) {
            names.push_back(other);
        }
    }
    for (const std::string& one : names) {
        if (values.contains(one)) {  // else it ended with its lease
            remove(one, "deleted");
        }
    }
    const auto is_counted = [&](const std::string& event) {
        return operation.has_delete_() ? event.starts_with("deleted " + name + " ")
                                       : event.starts_with("deleted " + prefix);
    };
    const auto first = events.begin() + static_cast<std::ptrdiff_t>(before);
    return " deleted " +
           std::to_string(
               static_cast<std::uint64_t>(std::count_if(first, events.end(), is_counted))) +
           ";";
}

std::string ValueModel::add(const TransactionOperation& operation) {
    const TransactionOperation::Add& add = operation.add();
    const std::string sum = std::to_string(sum_after(values, operation).sum.value());
    ModelValue value{sum, index_, add.has_ttl() ? time_ns + ns_of(add.ttl()) : 0};
    if (const auto found = values.find(add.name()); found != values.end()) {
        value.deadline_ns = found->second.deadline_ns;
        value.lease = found->second.lease;
    }
    write(add.name(), value);
    return " sum " + sum + "#" + std::to_string(index_) + ";";
}

ModelValue ValueModel::kept_of(ModelValue value) const {
    if (version_ < attributes_version) {
        value.lease.clear();
    }
    return value;
}

void ValueModel::expire() {
    std::vector<std::pair<std::int64_t, std::string>> due;
    for (const auto& [name, value] : values) {
        if (value.deadline_ns != 0 && value.deadline_ns <= time_ns) {
            due.emplace_back(value.deadline_ns, name);
        }
    }
    std::ranges::sort(due);
    for (const auto& [deadline_ns, name] : due) {
        if (values.contains(name)) {
            remove(name, "expired");
        }
    }
}

void ValueModel::write(const std::string& name, ModelValue value) {
    const auto found = values.find(name);
    std::string event =
        (found == values.end() ? "created " : "updated ") + name + " " + value.text();
    if (version_ >= transactions_version) {
        value.author = circumstances_.token_name;
        value.comment_bytes = comment_bytes_;
        if (found != values.end()) {
            past.on_replaced(name, earlier_of(found->second));
        } else {
            past.on_created(name, index_);
        }
    }
    if (found != values.end()) {
        event += " was " + found->second.text();
    }
    events.push_back(event);
    values[name] = std::move(value);
}

void ValueModel::remove(const std::string& name, const std::string& how) {
    const ModelValue old = values.at(name);
    values.erase(name);
    events.push_back(how + " " + name + " " + old.text());
    if (version_ >= transactions_version) {
        past.on_deleted(name, earlier_of(old),
                        {.text = how + "#" + std::to_string(index_),
                         .author = how == "expired" ? "" : circumstances_.token_name,
                         .ended_at = index_,
                         .comment_bytes = how == "expired" ? 0 : comment_bytes_});
    }
    std::vector<std::string> ending;
    for (const auto& [other, value] : values) {
        if (value.lease == name) {
            ending.push_back(other);
        }
    }
    for (const std::string& other : ending) {
        remove(other, how);
    }
}

VersionModel::Earlier ValueModel::earlier_of(const ModelValue& value) const {
    const ModelValue kept = kept_of(value);
    return {short_text_of(kept), kept.author, kept.bytes.size(),
            kept.lease.size(),   index_,      kept.comment_bytes};
}

std::vector<std::string> ValueModel::versions(const std::string& name) const {
    const auto found = values.find(name);
    return past.texts(
        name, found == values.end() ? std::nullopt : std::optional(short_text_of(found->second)));
}

Usage ValueModel::usage(std::string_view prefix) const {
    Usage sum;
    for (const auto& [name, value] : values) {
        if (name.starts_with(prefix)) {
            ++sum.values;
            sum.bytes += data_bytes(name, value.bytes, value.lease) + value.comment_bytes;
        }
    }
    return sum;
}

std::uint64_t data_bytes(std::string_view name, std::string_view value, std::string_view lease) {
    return 200 + name.size() + value.size() + lease.size();
}

}  // namespace cairn::fsm::test
