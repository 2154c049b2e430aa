// Seeded writes for the round trips of stored formats. No two have the same comment or value, so a
// cache or table that mixes up two entries changes the result.
#pragma once

#include <cstddef>
#include <cstdint>
#include <random>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/state_machine.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::fsm::test {

class DistinctWrites {
 public:
    static constexpr TokenId author_count = 300;  // several chunks of the table of tokens

    DistinctWrites(std::uint64_t seed, std::size_t name_count, std::size_t value_bytes_max)
        : random_(seed), name_count_(name_count), value_bytes_max_(value_bytes_max) {}

    // These commands come first, in a store without tokens.
    static std::vector<std::string> create_authors() {
        std::vector<std::string> commands(author_count);
        for (TokenId id = 1; id <= author_count; ++id) {
            const Token token = token_of(id, {{"", id == admin ? Access::admin : Access::write}});
            encode_create_tokens({&token, 1}, commands[id - 1]);
            append_sender(admin, commands[id - 1]);
        }
        return commands;
    }

    // Returns a transaction that succeeds, with one event for each operation. Nothing expires
    // within a year. Some names get more versions than a store keeps.
    std::string next(std::size_t operation_count) {
        const std::string number = std::to_string(++count_);
        const std::size_t first = below(16) == 0 ? 0 : below(name_count_);
        Operations operations;
        for (std::size_t i = 0; i < operation_count; ++i) {
            add_operation(name_of((first + i) % name_count_), number, operations);
        }
        std::string command =
            command_of(operations, 1 + below(author_count), below(3) == 0 ? "key " + number : "");
        if (below(10) != 0) {
            append_comment("comment " + number + std::string(below(40), '.'), command);
        }
        return command;
    }

    static std::string name_of(std::size_t number) {
        return "folder-" + std::to_string(number % 97) + "/name-" + std::to_string(number);
    }
    std::size_t below(std::size_t bound) { return random_() % bound; }

 private:
    void add_operation(const std::string& name, const std::string& number, Operations& operations) {
        if (!existing_.insert(name).second && below(5) == 0) {
            existing_.erase(name);
            operations.remove(name);
            return;
        }
        auto& put = *operations.transaction.add_operations()->mutable_put();
        put.set_name(name);
        put.set_value(name + " " + number + std::string(below(value_bytes_max_), 'x'));
        if (below(8) == 0) {
            put.mutable_ttl()->set_seconds(40'000'000 + static_cast<std::int64_t>(below(100'000)));
        }
    }

    std::mt19937_64 random_;
    const std::size_t name_count_;
    const std::size_t value_bytes_max_;
    std::uint64_t count_ = 0;
    std::set<std::string> existing_;
};

inline std::string describe_attribution(const Attribution& attribution) {
    return " by " + std::string(attribution.author()) + ": " + std::string(attribution.comment());
}

inline std::string describe_versions(const StateMachine& machine, const std::string& name) {
    std::string text = "until " + std::to_string(machine.get(name).value_or(Value()).deadline_ns);
    for (const PastValue& version : machine.versions(name)) {
        text += "\n" + std::to_string(version.index) + " at " +
                std::to_string(version.notes.time_ns) +
                describe_attribution(version.notes.attribution) + " = " +
                std::string(version.bytes.or_empty());
    }
    return text;
}

// Compares what clients can read of the first names, without the code that stores or hashes it.
inline void require_same_versions(const StateMachine& read, const StateMachine& written,
                                  std::size_t name_count) {
    REQUIRE(read.size() == written.size());
    for (std::size_t number = 0; number < name_count; ++number) {
        const std::string name = DistinctWrites::name_of(number);
        REQUIRE(describe_versions(read, name) == describe_versions(written, name));
    }
}

}  // namespace cairn::fsm::test
