// A model of the state machine that is too simple to be wrong: each command goes through all
// values. It parses commands itself. Outputs, events and versions are lines of text; the functions
// at the end make the same lines of what the state machine says.
//
// It has no limits for sizes and numbers, and doesn't know access tokens.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/types.h"

namespace cairn::server::v1 {
class Transaction;
class TransactionOperation;
class ValueCommand;
}  // namespace cairn::server::v1

namespace cairn::fsm::test {

struct ModelValue {
    std::string bytes;
    Index index = 0;
    std::int64_t deadline_ns = 0;
    std::string lease = {};

    std::string text() const;
};

class ValueModel {
 public:
    // Returns the output. `is_refused`: the sender's token doesn't allow the command.
    std::string apply(Index index, std::int64_t stamp_ns, std::string_view command,
                      bool is_refused = false);

    // Newest first, as StateMachine::versions().
    std::vector<std::string> versions(const std::string& name) const;

    std::map<std::string, ModelValue> values;
    std::int64_t time_ns = 0;
    std::vector<std::string> events;  // of the last command

 private:
    struct Kept {
        std::string output;
        std::uint64_t fingerprint = 0;
        std::int64_t deadline_ns = 0;
        Index index = 0;
    };
    struct Past {
        std::deque<std::string> versions;  // newest first
        std::string deletion;              // empty: the name has a value
        bool is_truncated = false;
    };

    template <typename Command, typename Run>
    std::string run_once(const Command& command, Run run);
    std::string run(const server::v1::ValueCommand& command);
    std::string run(const server::v1::Transaction& transaction);
    std::string failures_of(const server::v1::Transaction& transaction, int number) const;
    std::string lease_failure(const server::v1::Transaction& transaction, int number) const;
    std::string run(const server::v1::TransactionOperation& operation);

    // What a result, and the history of its name, have of a value.
    ModelValue kept_of(ModelValue value) const;
    Index index_of(const std::string& name) const;
    void expire();
    void write(const std::string& name, const ModelValue& value);
    // With what ends together with it.
    void remove(const std::string& name, const std::string& how);
    void remember(Past& past, const std::string& version) const;

    std::map<std::string, Kept> kept_;
    std::map<std::string, Past> past_;
    Index index_ = 0;
    Version version_ = 1;
};

std::string text(const Value& value);
std::string text(const Output& output);
std::vector<std::string> texts(const std::vector<Event>& events);
std::vector<std::string> texts(const std::vector<PastValue>& versions);

}  // namespace cairn::fsm::test
