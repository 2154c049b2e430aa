// A state machine with an administrator's token and one for each of two teams.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/snapshot/snapshot.h"
#include "fsm/transaction.h"

namespace cairn::fsm::test {

constexpr std::int64_t second_ns = 1'000'000'000;
constexpr TokenId admin = 1;
constexpr TokenId heavy = 2;
constexpr TokenId light = 3;

inline Token token_of(TokenId id, std::vector<Grant> grants) {
    Token token{.id = id, .name = "token " + std::to_string(id), .grants = std::move(grants)};
    token.hash.assign(token_hash_bytes, '#');
    for (std::size_t i = 0; i < sizeof id; ++i) {
        token.hash[i] = static_cast<char>(id >> (8 * (7 - i)));
    }
    return token;
}

struct Operations {
    Operations& put(const std::string& name, std::size_t bytes, const std::string& lease = {}) {
        auto& put = *transaction.add_operations()->mutable_put();
        set_any_name(name, put);
        put.set_value(std::string(bytes, 'x'));
        put.set_lease(lease);
        return *this;
    }
    Operations& keeping_expiry() {
        transaction.mutable_operations()->rbegin()->mutable_put()->set_keep_expiry(true);
        return *this;
    }
    Operations& remove(const std::string& name) {
        set_any_name(name, *transaction.add_operations()->mutable_delete_());
        return *this;
    }
    Operations& remove_prefix(const std::string& prefix) {
        transaction.add_operations()->mutable_delete_prefix()->set_prefix(prefix);
        return *this;
    }
    Operations& touch(const std::string& name, std::int64_t ttl_s) {
        auto& touch = *transaction.add_operations()->mutable_touch();
        set_any_name(name, touch);
        touch.mutable_ttl()->set_seconds(ttl_s);
        return *this;
    }
    Operations& get(const std::string& name) {
        transaction.add_operations()->mutable_get()->set_name(name);
        return *this;
    }
    Operations& check(const std::string& name, Index index) {
        auto& check = *transaction.add_operations()->mutable_check();
        check.set_name(name);
        check.set_index(index);
        return *this;
    }
    server::v1::Transaction transaction;
};

inline std::string command_of(const Operations& operations, TokenId sender,
                              const std::string& key = {}) {
    std::string command;
    encode_transaction(operations.transaction, command, {key, 1});
    append_sender(sender, command);
    return command;
}

inline StateMachine loaded_from(const std::string& bytes) {
    SnapshotLoader loader;
    loader.feed(bytes);
    LoadFailure failure;
    std::optional<StateMachine> loaded = loader.finish(failure);
    REQUIRE_MESSAGE(loaded.has_value(), failure.text);
    return std::move(loaded).value_or(StateMachine());
}

struct Teams {
    explicit Teams(const Limits& limits = {}, Version version = latest_version) {
        limit(limits, version);
        create(token_of(admin, {{"", Access::admin}}));
        create(token_of(heavy, {{"", Access::write}}));
        create(token_of(light, {{"", Access::write}}));
    }
    Output apply(const std::string& command) {
        std::vector<Event> events;
        return machine.apply(machine.applied_index() + 1, now_ns, command, events);
    }
    void limit(const Limits& limits, Version version = latest_version) {
        std::string command;
        encode_version(version, limits, machine, command);
        apply(command);
    }
    Status create(const Token& token, TokenId sender = admin) {
        std::string command;
        encode_create_tokens({&token, 1}, command);
        append_sender(sender, command);
        return apply(command).status;
    }
    Output set(TokenId sender, const std::string& name, std::size_t bytes,
               const std::string& key = {}) {
        std::string command;
        encode_set(name, std::string(bytes, 'x'), {}, false, command, {key, key.empty() ? 0U : 1U});
        append_sender(sender, command);
        return apply(command);
    }
    Status run(TokenId sender, const Operations& operations, const std::string& key = {}) {
        return apply(command_of(operations, sender, key)).status;
    }
    std::uint64_t bytes(std::string_view prefix = {}) const {
        return machine.values().usage_of_prefix(prefix).bytes;
    }
    std::size_t versions(std::string_view name) const { return machine.versions(name).size(); }
    // As after a restart from a snapshot.
    void reload() {
        std::string snapshot;
        machine.begin_snapshot();
        CHECK_FALSE(machine.read_snapshot(SIZE_MAX, snapshot));
        machine = loaded_from(snapshot);
    }

    StateMachine machine;
    std::int64_t now_ns = second_ns;
};

}  // namespace cairn::fsm::test
