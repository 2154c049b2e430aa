// A model of the state machine that is too simple to be wrong: each command goes through all
// values. It parses commands itself. Outputs, events and versions are lines of text; model_text.h
// makes the same lines of what the state machine returns.
//
// It knows the replicated limits (fsm/limits.h), but not those of a single command. The caller
// tells it about access tokens, and what a command of the etcd API changes (etcd_model.h).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/limits.h"
#include "fsm/types.h"
#include "tests/support/budget_model.h"

namespace cairn::server::v1 {
class Transaction;
class TransactionOperation;
class ValueCommand;
class VersionCommand;
}  // namespace cairn::server::v1

namespace cairn::fsm::test {

struct EtcdOutcome;

struct ModelValue {
    std::string bytes;
    Index index = 0;
    std::int64_t deadline_ns = 0;
    std::string lease = {};
    std::string author = {};
    std::uint64_t comment_bytes = 0;

    std::string text() const;
};

// What the model can't see in a command.
struct Circumstances {
    bool is_refused = false;  // the sender's token doesn't allow the command
    // Of that token.
    std::uint64_t token_id = 0;
    std::string token_name = {};
    std::string grant_prefix = {};
    std::uint64_t grant_bytes_max = Limits::none;
    std::uint64_t result_bytes = 0;     // of the values and leases in the encoded output
    const EtcdOutcome* etcd = nullptr;  // for an EtcdCommand
    bool is_suspended = false;          // the store, before the entry
    // A resume can leave overdue values, of which each entry expires only some. These are its
    // choice.
    std::optional<std::vector<std::string>> backlog = {};
};

class ValueModel {
 public:
    // Returns the output.
    std::string apply(Index index, std::int64_t stamp_ns, std::string_view command,
                      const Circumstances& circumstances = {});

    // Before a leader's first entry. Returns the deadlines of etcd's leases.
    std::map<std::string, std::int64_t> restart_leases(std::int64_t stamp_ns);

    // Newest first, as StateMachine::versions().
    std::vector<std::string> versions(const std::string& name) const;
    Usage usage(std::string_view prefix) const;

    std::map<std::string, ModelValue> values;
    VersionModel past;
    ResultModel results;
    Limits limits;
    std::int64_t time_ns = 0;
    // Of the last command.
    std::vector<std::string> events;
    int forgotten_versions = 0;

 private:
    std::string run(std::string_view command);
    void run(const server::v1::VersionCommand& command);
    std::string run(const EtcdOutcome& outcome);
    template <typename Run>
    std::string run_within_limits(Run run);
    template <typename Command, typename Run>
    std::string run_once(const Command& command, Run run);
    std::string run(const server::v1::ValueCommand& command);
    std::string run(const server::v1::Transaction& transaction);
    std::string run(const server::v1::TransactionOperation& operation);
    std::string add(const server::v1::TransactionOperation& operation);

    // What a result, and the history of its name, have of a value.
    ModelValue kept_of(ModelValue value) const;
    void expire();
    void expire_backlog(const std::vector<std::string>& names) {
        const auto is_due = [this](const std::string& name) {
            const std::int64_t deadline_ns =
                values.contains(name) ? values.at(name).deadline_ns : 0;
            return deadline_ns != 0 && deadline_ns <= time_ns;
        };
        for (const std::string& name : names) {
            if (values.contains(name) && (is_due(name) || is_due(values.at(name).lease))) {
                remove(name, "expired");
            }
        }
    }
    void write(const std::string& name, ModelValue value);
    // With what ends together with it.
    void remove(const std::string& name, const std::string& how);
    VersionModel::Earlier earlier_of(const ModelValue& value) const;

    Circumstances circumstances_;
    bool is_cluster_full_ = false;     // according to the current command
    std::uint64_t comment_bytes_ = 0;  // likewise
    Index index_ = 0;
    Version version_ = 1;
};

// What a value counts for in the limits.
std::uint64_t data_bytes(std::string_view name, std::string_view value, std::string_view lease);

}  // namespace cairn::fsm::test
