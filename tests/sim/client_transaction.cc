#include "tests/sim/client_transaction.h"

#include <set>
#include <utility>

namespace cairn::sim {

namespace {

using Kind = HistoryOperation::Kind;

void set_duration(std::int64_t ns, google::protobuf::Duration& duration) {
    duration.set_seconds(ns / second);
    duration.set_nanos(static_cast<std::int32_t>(ns % second));
}

}  // namespace

std::string name_of(std::uint64_t number) {
    return (number % 2 == 0 ? "even/" : "odd/") + std::to_string(number);
}

TransactionDraw::TransactionDraw(const Swarm& swarm, Random& random,
                                 const std::map<std::string, std::uint64_t>& known,
                                 std::function<std::string()> next_value)
    : swarm_(swarm), random_(random), known_(known), next_value_(std::move(next_value)) {
    if (random_.chance(1500)) {
        touch();
    } else if (random_.chance(500)) {
        delete_prefix();
    } else if (random_.chance(2000)) {
        only_reads();
    } else {
        several_names();
    }
}

std::string TransactionDraw::any_name() {
    return name_of(random_.below(static_cast<std::uint64_t>(swarm_.names)));
}

std::uint64_t TransactionDraw::known_index(const std::string& name) const {
    const auto found = known_.find(name);
    return found == known_.end() ? 0 : found->second;
}

void TransactionDraw::add_part(Kind kind, const std::string& name) {
    HistoryOperation part;
    part.kind = kind;
    part.name = name;
    parts.push_back(std::move(part));
}

void TransactionDraw::touch() {
    if (!swarm_.has_deadlines) {
        return check(any_name());
    }
    Operation::Touch& touch = *transaction.add_operations()->mutable_touch();
    touch.set_name(any_name());
    touch.set_prev_index(random_.chance(3000) ? known_index(touch.name()) : 0);
    set_duration(random_.around(swarm_.ttl_ns) + 1 * ms, *touch.mutable_ttl());
    add_part(Kind::touch, touch.name());
}

void TransactionDraw::delete_prefix() {
    const std::string prefix = random_.chance(5000) ? "even/" : "odd/";
    transaction.add_operations()->mutable_delete_prefix()->set_prefix(prefix);
    for (std::uint64_t number = 0; number < static_cast<std::uint64_t>(swarm_.names); ++number) {
        if (name_of(number).starts_with(prefix)) {
            add_part(Kind::remove, name_of(number));
        }
    }
}

void TransactionDraw::several_names() {
    std::set<std::string> written;
    for (std::uint64_t left = 1 + random_.below(transaction_operations_max); left > 0; --left) {
        const std::string name = any_name();
        const std::uint64_t kind = random_.below(10);
        if (kind == 0) {
            check(name);
        } else if (kind <= 2 || !written.insert(name).second) {
            transaction.add_operations()->mutable_get()->set_name(name);
        } else if (kind == 3) {
            Operation::Delete& removal = *transaction.add_operations()->mutable_delete_();
            removal.set_name(name);
            removal.set_prev_index(random_.chance(3000) ? known_index(name) : 0);
            add_part(Kind::remove, name);
        } else {
            put(name);
        }
    }
    // Now and then a value ends with its lease in the transaction that writes it.
    const std::string lease = transaction.operations().rbegin()->put().lease();
    if (!lease.empty() && !written.contains(lease) &&
        std::cmp_less(transaction.operations_size(), transaction_operations_max) &&
        random_.chance(2000)) {
        transaction.add_operations()->mutable_delete_()->set_name(lease);
        add_part(Kind::remove, lease);
    }
}

void TransactionDraw::only_reads() {
    for (std::uint64_t left = 1 + random_.below(transaction_operations_max); left > 0; --left) {
        if (random_.chance(1000)) {
            check(any_name());
        } else {
            transaction.add_operations()->mutable_get()->set_name(any_name());
        }
    }
}

void TransactionDraw::check(const std::string& name) {
    Operation::Check& check = *transaction.add_operations()->mutable_check();
    check.set_name(name);
    check.set_index(known_index(name));
}

void TransactionDraw::put(const std::string& name) {
    Operation::Put& put = *transaction.add_operations()->mutable_put();
    add_part(Kind::set, name);
    HistoryOperation& part = parts.back();
    part.value = next_value_();
    put.set_name(name);
    put.set_value(part.value);
    // Marks and moves change no outcome, so the position chooses them.
    const int position = transaction.operations_size() - 1;
    put.set_type(static_cast<server::v1::ValueType>(position % server::v1::ValueType_ARRAYSIZE));
    if (position > 0) {
        const Operation& before = transaction.operations(position - 1);
        put.set_moved_from(before.has_put() ? before.put().name() : before.delete_().name());
    }
    if (random_.chance(500)) {
        put.set_create(true);
    } else if (random_.chance(2000)) {
        put.set_prev_index(known_index(name));
    }
    if (!put.create() && random_.chance(1500)) {
        put.set_keep_expiry(true);
        part.ttl_ns = 1;  // it may end at any time
        return;
    }
    if (random_.chance(swarm_.ttl_of_10000)) {
        part.ttl_ns = random_.around(swarm_.ttl_ns) + 1 * ms;
        set_duration(*part.ttl_ns, *put.mutable_ttl());
    }
    const std::string lease = any_name();
    if (lease != name && random_.chance(2500)) {
        put.set_lease(lease);
        part.ttl_ns = 1;  // it may end at any time
    }
}

}  // namespace cairn::sim
