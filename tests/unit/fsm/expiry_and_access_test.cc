// What cluster version 7 adds: keep_expiry, leases in results, fixed times, lasting revocations,
// and what a token can't do to others. Each also across the upgrade and through a snapshot.
#include <optional>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "fsm/snapshot/snapshot.h"
#include "fsm/state_editor.h"
#include "fsm/transaction.h"
#include "fsm/values/list.h"
#include "tests/support/past_list.h"

namespace {

using namespace cairn::fsm;
using cairn::server::v1::Transaction;
using cairn::server::v1::TransactionFailure;
using cairn::server::v1::TransactionOperation;
using cairn::server::v1::TransactionOutput;

constexpr std::int64_t second = 1'000'000'000;
constexpr std::int64_t hour = 3600 * second;
constexpr std::int64_t epoch = 1'800'000'000 * second;
constexpr Version version_6 = 6;

TransactionOperation::Put& add_put(Transaction& transaction, const std::string& name) {
    TransactionOperation::Put& put = *transaction.add_operations()->mutable_put();
    put.set_name(name);
    put.set_value("v");
    return put;
}

Transaction tied(const std::string& name, const std::string& lease) {
    Transaction transaction;
    add_put(transaction, name).set_lease(lease);
    return transaction;
}

Transaction kept(const std::string& name) {
    Transaction transaction;
    add_put(transaction, name).set_keep_expiry(true);
    return transaction;
}

Token token_with(std::uint64_t number, std::vector<Grant> grants = {{"", Access::admin}}) {
    Token token{.hash = std::to_string(number) + " ", .name = "t", .grants = std::move(grants)};
    token.hash.resize(token_hash_bytes, 'h');
    token.id = token_id_of(token.hash);
    return token;
}

struct Machine {
    explicit Machine(Version version = latest_version) { raise(version); }

    Output apply(std::string command, TokenId by = 0) {
        if (by != 0) {
            append_sender(by, command);
        }
        events.clear();
        return state.apply(state.applied_index() + 1, now_ns, command, events);
    }
    void raise(Version version) {
        std::string command;
        encode_version(version, {}, state, command);
        apply(command);
    }
    void set_clock(std::int64_t offset_ns) {
        std::string command;
        encode_clock(offset_ns, command);
        apply(command);
    }
    Output set(const std::string& name, std::optional<std::int64_t> ttl_ns = {}, TokenId by = 0,
               const Idempotency& idempotency = {}) {
        std::string command;
        encode_set(name, "v", ttl_ns, false, command, idempotency);
        return apply(command, by);
    }
    Output remove(const std::string& name, const Idempotency& idempotency = {}) {
        std::string command;
        encode_delete(name, 0, command, idempotency);
        return apply(command);
    }
    Status run(const Transaction& transaction, TokenId by = 0,
               const Idempotency& idempotency = {}) {
        std::string command;
        encode_transaction(transaction, command, idempotency);
        const Output done = apply(command, by);
        output.Clear();
        REQUIRE((!done.value || output.ParseFromString(std::string(*done.value->bytes))));
        return done.status;
    }
    Status create(const Token& token, TokenId by = 0) {
        std::string command;
        encode_create_tokens({&token, 1}, command);
        return apply(command, by).status;
    }
    Status create_from_file(const Token& token) {
        std::string command;
        encode_operator_token(token, command);
        return apply(command).status;
    }
    Status revoke(const Token& token, const Token& by) {
        std::string command;
        encode_revoke_token(token.id, command);
        return apply(command, by.id).status;
    }
    // Goes on with what its snapshot has.
    void reload() {
        std::string bytes;
        state.begin_snapshot();
        while (state.read_snapshot(50, bytes)) {
        }
        state.end_snapshot();
        SnapshotLoader loader;
        loader.feed(bytes);
        LoadFailure failure;
        std::optional<StateMachine> loaded = loader.finish(failure);
        REQUIRE_MESSAGE(loaded.has_value(), failure.text);
        REQUIRE(loaded->digest() == state.digest());
        state = *std::move(loaded);
    }
    std::vector<std::int64_t> times(const std::string& name) const {
        std::vector<std::int64_t> all;
        for (const PastValue& version : state.versions(name)) {
            all.insert(all.begin(), version.notes.time_ns);
        }
        return all;
    }
    // "lease<previous lease" for each event of the name.
    std::string replayed_leases(const std::string& name) const {
        std::vector<Event> replay;
        std::size_t work = 0;
        REQUIRE(state.history().replay({1}, {name}, SIZE_MAX, replay, work));
        std::string text;
        for (const Event& event : replay) {
            text.append(event.value.lease.or_empty()).append("<");
            text.append(event.prev_value ? event.prev_value->lease.or_empty() : "").append(" ");
        }
        return text;
    }

    StateMachine state;
    std::vector<Event> events;
    TransactionOutput output;
    std::int64_t now_ns = second;
};

}  // namespace

TEST_CASE("keep_expiry: only the content changes") {
    Machine m;
    m.set("lease", 10 * second);
    m.run(tied("a", "lease"));
    m.now_ns += 4 * second;
    CHECK(m.run(kept("lease")) == Status::ok);
    CHECK(m.run(kept("a")) == Status::ok);
    CHECK(m.state.get("lease")->deadline_ns == 11 * second);
    CHECK(m.state.get("a")->lease.or_empty() == "lease");
    CHECK(m.state.get("a")->index == m.state.applied_index());
    m.now_ns = 11 * second;
    CHECK(m.run(kept("a")) == Status::conflict);
    CHECK(m.state.size() == 0);
}

TEST_CASE("keep_expiry: what contradicts it is invalid, and so is an earlier cluster version") {
    Transaction with_ttl;
    add_put(with_ttl, "a").mutable_ttl()->set_seconds(1);
    Transaction creating;
    add_put(creating, "a").set_create(true);
    for (Transaction transaction : {with_ttl, creating, tied("a", "lease")}) {
        CHECK(transaction_fault(transaction).empty());
        transaction.mutable_operations(0)->mutable_put()->set_keep_expiry(true);
        CHECK(transaction_fault(transaction).find("keep_expiry") != std::string::npos);
    }
    Machine old(version_6);
    old.set("a");
    CHECK(old.run(kept("a")) == Status::invalid);
}

TEST_CASE("keep_expiry: a transaction neither makes a tied value permanent nor a lease") {
    Machine m;
    m.set("lease");
    m.run(tied("a", "lease"));
    Transaction outlives;
    outlives.add_operations()->mutable_delete_()->set_name("lease");
    outlives.MergeFrom(kept("a"));
    CHECK(m.run(outlives) == Status::conflict);
    CHECK(m.output.failed(0).reason() == TransactionFailure::NO_LEASE);
    Transaction chains = kept("a");
    chains.MergeFrom(tied("b", "a"));
    CHECK(m.run(chains) == Status::conflict);
    CHECK(m.output.failed(0).reason() == TransactionFailure::LEASE_TIED);
}

TEST_CASE("leases: events, versions and kept results have them, also after a snapshot") {
    Machine m;
    m.set("one");
    m.set("two");
    m.run(tied("a", "one"));
    m.run(tied("a", "two"));
    m.remove("a", {"key", 1});
    m.reload();
    CHECK(m.replayed_leases("a") == "one< two<one two< ");
    CHECK(m.state.versions("a").at(1).lease.or_empty() == "two");
    CHECK(m.state.versions("a").at(2).lease.or_empty() == "one");
    CHECK(m.remove("a", {"key", 1}).value->lease.or_empty() == "two");
}

TEST_CASE("leases: nodes agree after the upgrade, wherever their snapshot was") {
    Machine live(version_6);
    Machine restarted(version_6);
    for (Machine* const m : {&live, &restarted}) {
        m->set_clock(epoch);
        m->set("lease");
        m->run(tied("a", "lease"));
        m->run(tied("b", "lease"));
        m->remove("b", {"key", 1});
        m->now_ns += 5 * second;
        m->set_clock(epoch + hour);
    }
    restarted.reload();
    CHECK(restarted.replayed_leases("a") == "lease< ");
    std::string upgrade;
    encode_version(latest_version, {}, live.state, upgrade);
    live.apply(upgrade);
    restarted.apply(upgrade);
    CHECK(live.state.digest() == restarted.state.digest());
    CHECK(restarted.times("a") == std::vector{epoch + second});
}

TEST_CASE("leases: a list of the past leaves out values whose lease was overdue") {
    Machine m;
    for (int i = 0; i < 150; ++i) {
        m.set("filler/" + std::to_string(i), second);
    }
    m.set("lease", 2 * second);
    m.run(tied("tied", "lease"));
    const Index before = m.state.applied_index();
    m.now_ns += hour;
    m.apply("");
    REQUIRE(m.state.values().find("tied") != nullptr);
    for (int step = 0; step < 2; ++step) {  // while it is stored, and afterwards
        step == 0 ? static_cast<void>(m.apply("")) : m.set_clock(0);
        const auto overdue = list_at(m.state, {.prefix = "tied"}, before + 1);
        CHECK((overdue && overdue->items.empty()));
        const Page page =
            list_at(m.state, {.prefix = "tied", .details = true}, before).value_or(Page());
        CHECK(page.items.at(0).value.lease.or_empty() == "lease");
        CHECK(page.items.at(0).notes.time_ns == second);
    }
    CHECK(m.state.size() == 0);
}

TEST_CASE("times: they stay when the offset changes, before, at and after the upgrade") {
    Machine m(version_6);
    std::vector<std::int64_t> expected;
    const auto write_after_outage = [&](std::int64_t offset_ns) {
        m.now_ns += 10 * second;
        m.set_clock(offset_ns);
        m.set("a");
        expected.push_back(m.now_ns + offset_ns);
        CHECK(m.times("a") == expected);
    };
    write_after_outage(epoch);
    m.reload();
    write_after_outage(epoch + hour);
    // Earlier releases wrote before they corrected the offset.
    m.apply("");
    m.set("a");
    m.set_clock(epoch + 2 * hour);
    expected.push_back(m.now_ns + epoch + 2 * hour);
    std::string upgrade;
    encode_version(latest_version, {}, m.state, upgrade);
    write_after_outage(epoch + 3 * hour);  // between the proposal and its entry
    m.apply(upgrade);
    CHECK(m.times("a") == expected);
    write_after_outage(epoch - hour);
    m.reload();
    write_after_outage(epoch + 9 * hour);
}

TEST_CASE("times: the periods before the upgrade are limited") {
    Machine m(version_6);
    for (std::size_t i = 0; i < 2 * WriteTimes::periods_max; ++i) {
        m.set_clock(epoch + static_cast<std::int64_t>(i));
    }
    m.raise(latest_version);
    m.reload();
    CHECK(m.state.write_times().periods().size() == WriteTimes::periods_max);
}

TEST_CASE("revocation: a token from a file stays revoked, however many others follow") {
    Machine m;
    const Token file = token_with(1);
    const Token admin = token_with(2);
    REQUIRE(m.create_from_file(file) == Status::ok);
    CHECK(m.revoke(file, file) == Status::conflict);  // the last one
    CHECK(m.create_from_file(file) == Status::ok);
    m.create(admin, file.id);
    REQUIRE(m.revoke(file, admin) == Status::ok);
    for (std::uint64_t number = 10; number < 20 + revoked_tokens_max; ++number) {
        m.create(token_with(number), admin.id);
        m.revoke(token_with(number), admin);
    }
    CHECK(m.state.tokens()->revoked_others().ids().size() == revoked_tokens_max);
    m.reload();
    CHECK(m.create_from_file(file) == Status::forbidden);
    CHECK(m.create_from_file(token_with(revoked_tokens_max)) == Status::forbidden);
    StateEditor(m.state).remove_tokens();
    m.reload();
    CHECK(m.create_from_file(file) == Status::forbidden);
    CHECK(m.state.tokens()->empty());
    CHECK(m.create_from_file(token_with(3)) == Status::ok);
}

TEST_CASE("revocation: old entries replay as they did, and the upgrade keeps what is revoked") {
    Machine m(version_6);
    const Token back = token_with(1);
    const Token gone = token_with(2);
    m.create_from_file(back);
    m.create_from_file(gone);
    m.revoke(back, gone);
    CHECK(m.create_from_file(back) == Status::ok);
    m.revoke(gone, back);
    m.raise(latest_version);
    m.reload();
    CHECK(m.create_from_file(gone) == Status::forbidden);
    CHECK(m.create_from_file(back) == Status::ok);
    CHECK(m.state.tokens()->find(back.id)->is_from_file);
}

TEST_CASE("leases: tying needs write access to the lease, keeping a tie none") {
    Machine m(version_6);
    const Token admin = token_with(1);
    const Token reader = token_with(2, {{"a/", Access::read}, {"b/", Access::write}});
    const Token stranger = token_with(3, {{"b/", Access::write}});
    m.create(admin);
    m.create(reader, admin.id);
    m.create(stranger, admin.id);
    m.set("a/lease", {}, admin.id);
    CHECK(m.run(tied("b/old", "a/lease"), reader.id) == Status::ok);
    m.raise(latest_version);
    CHECK(m.run(tied("b/new", "a/lease"), reader.id) == Status::forbidden);
    CHECK(m.run(tied("b/new", "a/missing"), reader.id) == Status::forbidden);
    CHECK(m.run(kept("b/old"), stranger.id) == Status::ok);
    CHECK(m.state.get("b/old")->lease.or_empty() == "a/lease");
}

TEST_CASE("idempotency: a token can't take the key of another") {
    Machine m;
    const Token owner = token_with(1);
    const Token successor = token_with(2);
    const Token reader = token_with(3, {{"", Access::read}});
    m.create(owner);
    m.create(successor, owner.id);
    m.create(reader, owner.id);
    Transaction get;
    get.add_operations()->mutable_get()->set_name("a");
    const std::string key(idempotency_key_bytes_max, 'k');
    REQUIRE(m.run(get, reader.id, {key, 1}) == Status::ok);
    m.reload();
    m.now_ns += idempotency_retention_ns / 2;
    const Output first = m.set("a", {}, owner.id, {key, 2});
    CHECK(first.created);
    m.reload();
    CHECK(m.set("a", {}, owner.id, {key, 3}).status == Status::idempotency_mismatch);
    CHECK(m.run(get, reader.id, {key, 3}) == Status::idempotency_mismatch);
    m.now_ns += idempotency_retention_ns / 2;  // the reader's key is forgotten
    CHECK(m.set("a", {}, owner.id, {key, 2}).first_applied_index == first.index);

    m.set("b", {}, owner.id, {"other", 4});
    CHECK(m.set("b", {}, successor.id, {"other", 4}).replayed);
}
