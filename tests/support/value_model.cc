#include "tests/support/value_model.h"

#include <algorithm>
#include <optional>
#include <tuple>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "tests/support/etcd_model.h"

namespace cairn::fsm::test {

namespace {

using server::v1::Transaction;
using server::v1::TransactionFailure;
using server::v1::TransactionOperation;
using server::v1::TransactionOutput;
using server::v1::TransactionResult;

constexpr std::int64_t kept_ns = 600'000'000'000;

std::string number_text(std::uint64_t number) {
    return std::to_string(number);
}

std::int64_t ns_of(const google::protobuf::Duration& duration) {
    return duration.seconds() * 1'000'000'000 + duration.nanos();
}

std::string short_text(const std::string& bytes, Index index, std::string_view lease = {}) {
    return bytes + "#" + number_text(index) + (lease.empty() ? "" : " with " + std::string(lease));
}

std::string short_text(const ModelValue& value) {
    return short_text(value.bytes, value.index, value.lease);
}

std::string written_name(const TransactionOperation& operation) {
    return operation.has_put()       ? operation.put().name()
           : operation.has_delete_() ? operation.delete_().name()
                                     : std::string();
}

std::string failure_text(int number, const std::string& name, Index current, int reason) {
    return " " + number_text(static_cast<std::uint64_t>(number)) + " " + name + " " +
           number_text(current) + " " + number_text(static_cast<std::uint64_t>(reason)) + ";";
}

std::string result_text(const TransactionResult& result) {
    if (result.has_put()) {
        const TransactionResult::Put& put = result.put();
        return std::string(put.created() ? " created " : " put ") + number_text(put.index()) +
               (put.has_prev_value()
                    ? " was " + short_text(put.prev_value().value(), put.prev_value().index(),
                                           put.prev_lease())
                    : "") +
               ";";
    }
    if (result.has_delete_()) {
        return " deleted " + number_text(result.delete_().deleted()) + ";";
    }
    if (result.has_get()) {
        const auto& value = result.get().value();
        return result.get().has_value()
                   ? " got " + short_text(value.value(), value.index(), result.get().lease()) +
                         (result.get().has_expire() ? " expires;" : ";")
                   : " got nothing;";
    }
    return result.has_check() ? " checked;" : "?";
}

std::string transaction_text(const Output& output) {
    TransactionOutput message;
    if (!output.value || !message.ParseFromString(std::string(*output.value->bytes)) ||
        message.index() != output.index ||
        (output.status == Status::conflict) != (message.failed_size() > 0)) {
        return "not coherent";
    }
    std::string text = "transaction " + number_text(message.index()) + ":";
    for (const TransactionFailure& failure : message.failed()) {
        text += failure_text(static_cast<int>(failure.operation()), failure.name(),
                             failure.current_index(), failure.reason());
    }
    for (const TransactionResult& result : message.results()) {
        text += result_text(result);
    }
    return text;
}

std::string first_text(const Output& output) {
    const std::string index = number_text(output.index);
    if (output.kind == Output::Kind::transaction &&
        (output.status == Status::ok || output.status == Status::conflict)) {
        return transaction_text(output);
    }
    switch (output.status) {
        case Status::not_found:
            return "not found";
        case Status::conflict:
            return "conflict " + index;
        case Status::already_exists:
            return "exists " + index;
        case Status::invalid:
            return "invalid";
        case Status::idempotency_mismatch:
            return "mismatch";
        case Status::store_full:
            return "store full";
        case Status::grant_full:
            return "grant full";
        case Status::ok:
            break;
        default:
            return "refused";
    }
    switch (output.kind) {
        case Output::Kind::none:
            return "none";
        case Output::Kind::get:
            return "got " + text(*output.value);
        case Output::Kind::set:
            return (output.created ? "created " : "set ") + index;
        case Output::Kind::update:
            return "updated " + index + " was " + text(*output.prev_value);
        case Output::Kind::remove:
            return "removed " + text(*output.value);
        case Output::Kind::etcd:
            return "etcd";
        case Output::Kind::tokens:
        case Output::Kind::transaction:
            break;
    }
    return "?";
}

}  // namespace

std::string ModelValue::text() const {
    return short_text(*this) + "@" + std::to_string(deadline_ns);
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
        circumstances.backlog ? expire_backlog(*circumstances.backlog) : expire();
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
    const bool keeps_expiry =
        std::ranges::any_of(parsed.transaction().transaction().operations(),
                            [](const auto& each) { return each.put().keep_expiry(); });
    if (parsed.has_transaction() &&
        version_ < (keeps_expiry ? attributes_version : transactions_version)) {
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
                   ? first->output + " replayed of " + number_text(first->index)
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
            return "exists " + number_text(found->second.index);
        }
        const std::string output = found != values.end() ? "set " : "created ";
        write(name, value);
        return output + number_text(index_);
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
        return "conflict " + number_text(old.index);
    }
    if (input.has_update()) {
        write(name, value);
        return "updated " + number_text(index_) + " was " + old.text();
    }
    remove(name, "deleted");
    return "removed " + old.text();
}

std::string ValueModel::run(const Transaction& transaction) {
    std::string output = "transaction " + number_text(index_) + ":";
    std::string failures;
    for (int number = 0; number < transaction.operations_size(); ++number) {
        failures += failures_of(transaction, number);
    }
    if (!failures.empty()) {
        return output + failures;
    }
    for (const TransactionOperation& operation : transaction.operations()) {
        output += run(operation);
    }
    return output;
}

std::string ValueModel::failures_of(const Transaction& transaction, int number) const {
    const TransactionOperation& operation = transaction.operations(number);
    const auto unless = [&](bool holds, const std::string& name) {
        return holds ? std::string()
                     : failure_text(number, name, index_of(name), TransactionFailure::CONDITION);
    };
    const auto is_there = [&](const std::string& name, Index prev_index) {
        return values.contains(name) && (prev_index == 0 || prev_index == index_of(name));
    };
    if (operation.has_put()) {
        const TransactionOperation::Put& put = operation.put();
        const bool holds = put.create() ? !values.contains(put.name())
                           : put.has_prev_index() || put.keep_expiry()
                               ? is_there(put.name(), put.prev_index())
                               : true;
        return lease_failure(transaction, number) + unless(holds, put.name());
    }
    if (operation.has_delete_()) {
        const Index prev_index = operation.delete_().prev_index();
        const std::string& name = operation.delete_().name();
        return unless(prev_index == 0 || prev_index == index_of(name), name);
    }
    if (operation.has_check()) {
        const std::string& name = operation.check().name();
        return unless(operation.check().index() == index_of(name), name);
    }
    if (operation.has_touch()) {
        const std::string& name = operation.touch().name();
        return unless(is_there(name, operation.touch().prev_index()), name);
    }
    return {};
}

// A lease must exist by then, must not have a lease itself, and a value with a lease is none.
std::string ValueModel::lease_failure(const Transaction& transaction, int number) const {
    const TransactionOperation::Put& put = transaction.operations(number).put();
    const std::string& lease = put.lease();
    if (put.keep_expiry() && values.contains(put.name())) {
        const std::string& kept = values.at(put.name()).lease;
        const auto deletes_it = [&](const TransactionOperation& other) {
            return other.has_delete_() && other.delete_().name() == kept;
        };
        const auto first = transaction.operations().begin();
        if (std::any_of(first, first + number, deletes_it)) {
            return failure_text(number, kept, index_of(kept), TransactionFailure::NO_LEASE);
        }
    }
    if (lease.empty()) {
        return {};
    }
    bool exists = values.contains(lease);
    bool has_lease = exists && !values.at(lease).lease.empty();
    bool is_lease = std::ranges::any_of(
        values, [&](const auto& named) { return named.second.lease == put.name(); });
    for (int i = 0; i < transaction.operations_size(); ++i) {
        const TransactionOperation& other = transaction.operations(i);
        if (i < number && written_name(other) == lease) {
            exists = other.has_put();
            has_lease = !other.put().lease().empty() || (other.put().keep_expiry() && has_lease);
        }
        is_lease = is_lease || other.put().lease() == put.name();
    }
    if (exists && !has_lease && !is_lease) {
        return {};
    }
    return failure_text(number, lease, index_of(lease),
                        exists ? TransactionFailure::LEASE_TIED : TransactionFailure::NO_LEASE);
}

std::string ValueModel::run(const TransactionOperation& operation) {
    if (operation.has_put()) {
        const TransactionOperation::Put& put = operation.put();
        std::string output = index_of(put.name()) == 0 ? " created " : " put ";
        output += number_text(index_);
        // It can have ended with a lease that this transaction deletes.
        if (put.has_prev_index() && values.contains(put.name())) {
            output += " was " + short_text(kept_of(values.at(put.name())));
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
        return " put " + number_text(value.index) + ";";
    }
    if (operation.has_get()) {
        const auto found = values.find(operation.get().name());
        if (found == values.end()) {
            return " got nothing;";
        }
        const bool expires = found->second.deadline_ns != 0 && version_ >= attributes_version;
        return " got " + short_text(kept_of(found->second)) + (expires ? " expires;" : ";");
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
           number_text(static_cast<std::uint64_t>(std::count_if(first, events.end(), is_counted))) +
           ";";
}

ModelValue ValueModel::kept_of(ModelValue value) const {
    if (version_ < attributes_version) {
        value.lease.clear();
    }
    return value;
}

Index ValueModel::index_of(const std::string& name) const {
    const auto found = values.find(name);
    return found == values.end() ? 0 : found->second.index;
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
                        {.text = how + "#" + number_text(index_),
                         .author = how == "expired" ? "" : circumstances_.token_name,
                         .ended_at = index_});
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
    return {short_text(kept), kept.author, kept.bytes.size(), kept.lease.size(), index_};
}

std::vector<std::string> ValueModel::versions(const std::string& name) const {
    const auto found = values.find(name);
    return past.texts(
        name, found == values.end() ? std::nullopt : std::optional(short_text(found->second)));
}

Usage ValueModel::usage(std::string_view prefix) const {
    Usage sum;
    for (const auto& [name, value] : values) {
        if (name.starts_with(prefix)) {
            ++sum.values;
            sum.bytes += data_bytes(name, value.bytes, value.lease);
        }
    }
    return sum;
}

std::uint64_t data_bytes(std::string_view name, std::string_view value, std::string_view lease) {
    return 200 + name.size() + value.size() + lease.size();
}

std::string text(const Value& value) {
    return ModelValue{std::string(*value.bytes), value.index, value.deadline_ns,
                      std::string(value.lease.or_empty())}
        .text();
}

std::string text(const Output& output) {
    return first_text(output) +
           (output.replayed ? " replayed of " + number_text(output.first_applied_index) : "");
}

std::vector<std::string> texts(const std::vector<Event>& events) {
    std::vector<std::string> lines;
    for (const Event& event : events) {
        const char* kinds[] = {"created ", "updated ", "deleted "};
        std::string line = event.expired ? "expired " : kinds[static_cast<int>(event.kind)];
        line += event.name + " " + text(event.value);
        lines.push_back(event.prev_value ? line + " was " + text(*event.prev_value) : line);
    }
    return lines;
}

std::vector<std::string> texts(const std::vector<PastValue>& versions) {
    std::vector<std::string> lines;
    for (const PastValue& version : versions) {
        const char* const deletion = version.notes.expired ? "expired" : "deleted";
        lines.push_back(short_text(std::string(version.bytes ? *version.bytes : deletion),
                                   version.index, version.lease.or_empty()) +
                        (version.notes.is_truncated ? " and others" : ""));
    }
    return lines;
}

}  // namespace cairn::fsm::test
