// Carries out writes: all operations of one at the same index, or none. Single writes and
// transactions are both decoded into a Write. Internal to the state machine, except the limits.
#pragma once

#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "fsm/access/sender.h"
#include "fsm/command.h"
#include "fsm/counter.h"
#include "fsm/state_machine.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

// The values of one named lease; from cluster version 6 on also those of all named leases that one
// write deletes.
constexpr std::size_t tied_values_max = 10'000;
// The same for any lease: those of etcd can have more.
std::size_t tied_values_max_of(std::string_view lease, Version version = latest_version);
constexpr std::size_t deleted_together_max = 10'000;
// The check of a folder fails if it has more values, temporary ones included.
constexpr std::size_t checked_together_max = 40'000;
// Of the values that a write returns, unless it is only one. From cluster version 6 on.
constexpr std::size_t returned_bytes_max = std::size_t{4} << 20;

// Its texts are views of the command.
struct Write {
    // The range that the index of a value must be in. A missing value has index 0.
    struct Condition {
        Index min = 0;
        Index max = std::numeric_limits<Index>::max();

        static Condition exactly(Index index) { return {index, index}; }
        // `index` 0: any value.
        static Condition existing(Index index) {
            return index == 0 ? Condition{1} : exactly(index);
        }
        bool holds(Index index) const { return min <= index && index <= max; }
        friend bool operator==(const Condition&, const Condition&) = default;
    };

    // Why an operation fails. The numbers are those of TransactionFailure::Reason.
    enum class Reason : std::uint8_t {
        condition,
        no_lease,
        lease_full,
        lease_tied,
        too_many,
        is_lease,
        not_a_counter,
        counter_overflow,
        out_of_range
    };

    enum class Action : std::uint8_t {
        check,
        get,
        put,
        touch,
        remove,
        remove_prefix,
        remove_range
    };
    struct Operation {
        Action action = Action::check;
        std::string_view name = {};  // or the prefix, or NameRange::first
        Condition condition = {};
        std::int64_t ttl_ns = 0;  // put, touch; 0: permanent
        // Only for a put.
        std::string_view value = {};
        std::string_view lease = {};
        bool keeps_expiry = false;
        bool copies_previous = false;  // into the output, where it counts as returned
        Bytes shared_value = {};  // the bytes that `value` is a view of, if they are stored already
        std::string_view range_end = {};  // remove_range: NameRange::end
        // The rest is for cluster version 26.
        WantedMarks marks = {};
        bool is_checked = false;    // another operation has a condition for its name
        bool spares_lease = false;  // it fails if values are tied to the name
        // A move of the API is such a put, and then the removal of `move.from`.
        bool takes_value = false;
        std::int64_t expire_ns = 0;  // UTC; unless it is 0, it replaces ttl_ns
        Move move = {};
        // An add is a put with this. It has a sum or a failure once it has got its content.
        bool adds = false;
        std::optional<Reason> failure = {};
        Addition addition = {};
        std::int64_t sum = 0;
        // A check with this is about a prefix: see TransactionOperation.Check.
        std::optional<std::uint64_t> permanent_count = {};

        bool writes() const { return action != Action::check && action != Action::get; }
        // Not for remove_prefix, which is alone in its write.
        bool writes_to(std::string_view other) const {
            return action == Action::remove_range ? NameRange{name, range_end}.contains(other)
                                                  : writes() && name == other;
        }
        bool removes(std::string_view other) const {
            return (action == Action::remove || action == Action::remove_range) && writes_to(other);
        }
        // Adds the names for which removes() is true.
        void add_removed(NameSet& names) const {
            if (action == Action::remove || action == Action::remove_range) {
                names.add({name, range_end, action == Action::remove});
            }
        }
    };

    struct Rejection {
        using Reason = Write::Reason;
        std::size_t operation = 0;
        std::string_view name;  // of the operation or of a lease
        Index current_index = 0;
        Reason reason = Reason::condition;
    };

    struct Result {
        std::optional<Value> found = {};  // what was read, replaced, touched or removed
        std::size_t deleted = 0;          // remove_prefix, remove_range
    };

    // Either a refusal, or failures, or a result for each operation.
    struct Outcome {
        Status refusal = Status::ok;  // invalid: the write or its results are too large; see Quota
        std::vector<Rejection> failures;
        std::vector<Result> results;
    };

    Output::Kind kind = Output::Kind::none;
    Idempotency idempotency = {};
    std::vector<Operation> operations = {};  // a name that is put has no other write
    // Overdue values that expire first, even if the write then fails: a number of the oldest, and
    // the one with a name.
    std::size_t backlog_values = 0;
    std::string_view expires_first = {};
    // A value or ttl is too large. That is only reported if the token and idempotency key pass.
    bool breaks_limits = false;
    // Treats overdue values like any other, and expires none: see etcd/commands.h.
    bool sees_overdue = false;
    std::vector<Bytes> moved_leases = {};  // the operations have views of them
};

// The rights that a write needs.
std::vector<NameUse> uses_of(const Write& write, Version version);
// Status::ok, unauthorized or forbidden.
Status check_rights(const Write& write, const Sender& sender, const TokenTable& tokens,
                    Version version);

// The caller limits what remove_range deletes.
//
// First come the conditions and limits, which are about the state before the write. Then come the
// effects, which can't fail. They apply in order, so that a get sees the writes before it.
class StateMachine::WriteEngine {
 public:
    WriteEngine(StateMachine& machine, const Write& write, std::vector<Event>& events)
        : machine_(machine), write_(write), events_(events) {}

    // Gets each result instead of the outcome, before the next operation is applied.
    using OnResult = std::function<void(const Write::Result&)>;

    // Call it once. `sender` is null in a cluster without tokens.
    Write::Outcome run(const Token* sender, const OnResult& on_result = {});
    // For a write that has only gets and checks.
    static Write::Outcome read(const StateMachine& machine, const Write& write);

 private:
    using Operation = Write::Operation;
    using Action = Write::Action;
    using Reason = Write::Rejection::Reason;

    static bool returns_too_much(const StateMachine& machine, const Write& write);
    static bool may_return_too_much(const StateMachine& machine, const Write& write);
    // `operation` is always an element of write_.operations.
    std::span<const Operation> before(const Operation& operation) const {
        return {write_.operations.data(), &operation};
    }
    const Stored* find(std::string_view name) const;
    Stored* find_to_change(std::string_view name);
    Index index_of(std::string_view name) const;
    // At most deleted_together_max and one more. Valid until a value is removed.
    std::vector<std::string_view> names_with(std::string_view prefix) const;

    void check(const Operation& operation);
    bool is_folder_as_checked(const Operation& check) const;
    void count_new_ties();
    void check_lease(const Operation& put);
    void check_kept_lease(const Operation& put);
    bool deletes_too_many(const Operation& operation, bool exists);
    void fail(const Operation& operation, std::string_view name, Reason reason);

    Write::Result apply(const Operation& operation);
    Write::Result apply_without_move(const Operation& operation);
    std::int64_t deadline_of(const Operation& operation) const;
    // `replaced` is null if the put creates its value.
    Marks marks_of(const Operation& put, const Value& value, const Value* replaced) const;
    std::optional<Value> put(const Operation& operation, std::int64_t deadline_ns);
    std::optional<Value> remove(std::string_view name);
    std::size_t remove_prefix(std::string_view prefix);
    std::size_t remove_range(const NameRange& names);

    StateMachine& machine_;
    const Write& write_;
    std::vector<Event>& events_;
    Write::Outcome outcome_;
    // For each lease that the write names, the number of values that it adds to that lease.
    std::map<std::string_view, std::size_t> new_ties_;
    // These hold the checked operations that write such a lease, and the names that any remove.
    std::map<std::string_view, const Operation*> lease_writes_;
    NameSet removed_;
    // Values that are tied to the names that the checked operations delete, and those of them whose
    // lease is a named one.
    std::size_t ending_values_ = 0;
    std::size_t ending_named_values_ = 0;
};

}  // namespace cairn::fsm
