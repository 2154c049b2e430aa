#include "fsm/access/tokens.h"

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <limits>
#include <map>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/command.h"
#include "fsm/snapshot/snapshot.h"
#include "fsm/state_machine.h"

namespace {

using namespace cairn::fsm;
using Kind = Token::Kind;

const std::vector<Grant> all_rights{{"", Access::admin}};

Token token(std::uint64_t number, std::vector<Grant> grants = all_rights, std::int64_t ttl_ns = 0) {
    Token made{
        .kind = Kind::token, .name = "t", .grants = std::move(grants), .deadline_ns = ttl_ns};
    made.hash.assign(token_hash_bytes, '#');
    for (std::size_t i = 0; i < sizeof number; ++i) {
        made.hash[i] = static_cast<char>(number >> (8 * (7 - i)));
    }
    made.id = token_id_of(made.hash);
    return made;
}

Token child(Kind kind, std::uint64_t number, TokenId parent, std::int64_t ttl_ns = 1'000) {
    Token made = token(number, {}, ttl_ns);
    made.kind = kind;
    made.parent = parent;
    made.name.clear();
    return made;
}

struct Machine {
    explicit Machine(Version version = tokens_version) {
        std::string command;
        encode_version(version, command);
        apply(command);
    }
    Output apply(std::string command, TokenId sender = 0) {
        if (sender != 0) {
            append_sender(sender, command);
        }
        std::vector<Event> events;
        return machine.apply(++index, now_ns, command, events);
    }
    Output create(std::initializer_list<Token> tokens, TokenId sender = 0) {
        std::string command;
        encode_create_tokens(std::vector<Token>(tokens), command);
        return apply(command, sender);
    }
    Output provide(const Token& by_operator) {
        std::string command;
        encode_operator_token(by_operator, command);
        return apply(command);
    }
    Output revoke(TokenId id, TokenId sender = 0) {
        std::string command;
        encode_revoke_token(id, command);
        return apply(command, sender);
    }
    Output set(const std::string& name, TokenId sender, const Idempotency& idempotency = {}) {
        std::string command;
        encode_set(name, "v", {}, false, command, idempotency);
        return apply(command, sender);
    }
    Output get(const std::string& name, TokenId sender) {
        cairn::server::v1::Command command;
        command.mutable_value()->set_name(name);
        command.mutable_value()->mutable_input()->mutable_get();
        return apply(command.SerializeAsString(), sender);
    }
    // Their ids.
    std::vector<TokenId> ids() const {
        std::vector<TokenId> ids;
        for (const Token* each : machine.tokens()->tokens()) {
            ids.push_back(each->id);
        }
        return ids;
    }

    StateMachine machine;
    Index index = 0;
    std::int64_t now_ns = 1'000;
};

std::string snapshot_of(StateMachine& machine, std::size_t bytes_max = SIZE_MAX) {
    std::string bytes;
    machine.begin_snapshot();
    while (machine.read_snapshot(bytes_max, bytes)) {
    }
    machine.end_snapshot();
    return bytes;
}

std::optional<StateMachine> load(std::string_view bytes) {
    SnapshotLoader loader;
    loader.feed(bytes);
    LoadFailure failure;
    return loader.finish(failure);
}

TEST_CASE("tokens: the first is a permanent administrator's, and the last one stays") {
    Machine m;
    CHECK(m.set("a", 0).status == Status::ok);  // authentication is off
    CHECK(m.create({token(1, {{"a/", Access::write}})}).status == Status::invalid);
    CHECK(m.create({token(1, all_rights, 10)}).status == Status::invalid);
    CHECK(m.create({token(1, {{"a/", Access::admin}})}).status == Status::invalid);
    CHECK(m.machine.tokens()->empty());

    const Output first = m.create({token(1)});
    CHECK(first.status == Status::ok);
    CHECK(first.index == m.index);
    CHECK(is_coherent(first));
    CHECK(m.set("a", 0).status == Status::unauthorized);
    CHECK(m.set("a", 1).status == Status::ok);

    const Output kept = m.revoke(1, 1);
    CHECK(kept.status == Status::conflict);
    CHECK(is_coherent(kept));
    CHECK(m.create({token(2, all_rights, 10)}, 1).status == Status::ok);
    CHECK(m.revoke(1, 1).status == Status::conflict);  // the other one expires
    CHECK(m.create({token(3)}, 1).status == Status::ok);
    CHECK(m.revoke(1, 1).status == Status::ok);
    CHECK(m.set("a", 1).status == Status::unauthorized);
}

TEST_CASE("tokens: only administrators create them and revoke those of others") {
    Machine m;
    m.create({token(1)});
    CHECK(m.create({token(2, {{"a/", Access::write}})}, 1).status == Status::ok);
    CHECK(m.create({token(3)}).status == Status::unauthorized);
    CHECK(m.create({token(3)}, 99).status == Status::unauthorized);
    CHECK(m.create({token(3)}, 2).status == Status::forbidden);
    CHECK(m.create({token(2)}, 1).status == Status::already_exists);
    CHECK(m.create({token(3), token(1)}, 1).status == Status::already_exists);  // all or none
    CHECK(m.ids() == std::vector<TokenId>{1, 2});

    CHECK(m.revoke(1).status == Status::unauthorized);
    CHECK(m.revoke(1, 2).status == Status::forbidden);
    CHECK(m.revoke(77, 2).status == Status::forbidden);  // and doesn't say that it doesn't exist
    CHECK(m.revoke(77, 1).status == Status::not_found);
    CHECK(m.revoke(2, 2).status == Status::ok);  // its own
    CHECK(m.ids() == std::vector<TokenId>{1});
}

TEST_CASE("tokens: fields beyond the limits are refused") {
    Machine m;
    m.create({token(1)});
    const auto refuses = [&m](auto change) {
        Token changed = token(2, {{"a/", Access::read}});
        change(changed);
        return m.create({changed}, 1).status == Status::invalid;
    };
    CHECK(refuses([](Token& t) { t.hash.pop_back(); }));
    CHECK(refuses([](Token& t) { t.id = 3; }));
    CHECK(refuses([](Token& t) { t.name = ""; }));
    CHECK(refuses([](Token& t) { t.name = "a\nb"; }));
    CHECK(refuses([](Token& t) { t.name.assign(token_name_bytes_max + 1, 'n'); }));
    CHECK(refuses([](Token& t) { t.grants.clear(); }));
    CHECK(refuses([](Token& t) { t.grants.assign(token_grants_max + 1, t.grants[0]); }));
    CHECK(refuses([](Token& t) { t.grants[0].access = static_cast<Access>(0); }));
    CHECK(refuses([](Token& t) { t.grants[0].access = static_cast<Access>(4); }));
    CHECK(refuses([](Token& t) { t.grants[0].prefix = "\xff"; }));
    CHECK(refuses([](Token& t) { t.grants.assign(3, {std::string(500, 'p'), Access::read}); }));
    CHECK(refuses([](Token& t) { t.deadline_ns = -1; }));
    CHECK(refuses([](Token& t) { t.deadline_ns = ttl_ns_max + 1; }));
    CHECK(refuses([](Token& t) { t.kind = static_cast<Kind>(3); }));
    CHECK_FALSE(refuses([](Token&) {}));

    std::string both;
    encode_create_tokens(std::vector{token(4)}, both);
    encode_revoke_token(2, both);
    CHECK(m.apply(both, 1).status == Status::invalid);
    CHECK(m.apply(std::string("\x22\x00", 2), 1).status == Status::invalid);  // neither
    std::string many;
    encode_create_tokens(std::vector(100, token(5)), many);
    CHECK(m.apply(many, 1).status == Status::invalid);
    CHECK(m.ids() == std::vector<TokenId>{1, 2});
}

TEST_CASE("tokens: a value needs the right for its name, also for a known idempotency key") {
    Machine m;
    m.create({token(1)});
    m.create({token(2, {{"a/", Access::write}, {"b/", Access::read}})}, 1);
    CHECK(m.set("a/x", 2).status == Status::ok);
    CHECK(m.get("a/x", 2).status == Status::ok);
    CHECK(m.set("b/x", 2).status == Status::forbidden);
    CHECK(m.get("b/x", 2).status == Status::not_found);
    CHECK(m.get("c", 2).status == Status::forbidden);
    CHECK(m.set("a", 2).status == Status::forbidden);
    CHECK(m.get("a/x", 0).status == Status::unauthorized);

    const Output refused = m.set("a/y", 7, {"key", 1});
    CHECK(refused.status == Status::unauthorized);
    CHECK(is_coherent(refused));
    CHECK(m.machine.kept().outcomes().empty());  // a retry with a valid token works
    CHECK(m.set("a/y", 2, {"key", 1}).status == Status::ok);
    CHECK(m.set("a/y", 2, {"key", 1}).replayed);
    CHECK(m.revoke(2, 1).status == Status::ok);
    CHECK(m.set("a/y", 2, {"key", 1}).status == Status::unauthorized);
}

TEST_CASE("tokens: a sign-in creates sessions, and all of them end with their token") {
    Machine m;
    m.create({token(1)});
    m.create({token(2, {{"a/", Access::write}}, 5'000)}, 1);
    CHECK(m.create({child(Kind::login, 3, 2), child(Kind::session, 4, 3)}, 2).status == Status::ok);
    CHECK(m.set("a/x", 3).status == Status::forbidden);
    CHECK(m.set("a/x", 4).status == Status::ok);
    CHECK(m.set("b", 4).status == Status::forbidden);
    CHECK(m.create({child(Kind::session, 5, 3, 100'000)}, 3).status == Status::ok);
    CHECK(m.machine.tokens()->find(5)->deadline_ns == 2'000);  // like the sign-in's

    CHECK(m.create({child(Kind::session, 6, 2)}, 2).status == Status::forbidden);
    CHECK(m.create({child(Kind::session, 6, 3)}, 4).status == Status::forbidden);
    CHECK(m.create({child(Kind::login, 6, 4)}, 4).status == Status::forbidden);
    CHECK(m.create({child(Kind::login, 6, 2)}, 1).status == Status::forbidden);
    CHECK(m.create({child(Kind::login, 6, 2)}).status == Status::unauthorized);
    CHECK(m.create({child(Kind::login, 6, 1, 0)}, 1).status == Status::invalid);  // permanent
    CHECK(m.revoke(2, 4).status == Status::forbidden);
    CHECK(m.ids() == std::vector<TokenId>{1, 2, 3, 4, 5});

    SUBCASE("revoked by a session: signs out") {
        CHECK(m.revoke(3, 4).status == Status::ok);
        CHECK(m.ids() == std::vector<TokenId>{1, 2});
    }
    SUBCASE("revoked by an administrator") {
        CHECK(m.revoke(2, 1).status == Status::ok);
        CHECK(m.ids() == std::vector<TokenId>{1});
    }
    SUBCASE("expired") {
        CHECK(m.machine.next_deadline_ns() == 2'000);
        m.now_ns = 2'000;
        CHECK(m.set("a/x", 4).status == Status::unauthorized);
        CHECK(m.ids() == std::vector<TokenId>{1, 2});
        CHECK(m.machine.next_deadline_ns() == 6'000);
        m.now_ns = 6'000;
        CHECK(m.set("a/x", 2).status == Status::unauthorized);
        CHECK(m.machine.next_deadline_ns() == 0);
    }
}

TEST_CASE("tokens: the oldest sign-ins end when there are too many") {
    Machine m;
    m.create({token(1)});
    for (TokenId id = 100; id < 100 + token_children_max + 1; ++id) {
        REQUIRE(m.create({child(Kind::login, id, 1)}, 1).status == Status::ok);
    }
    CHECK(m.ids().size() == 1 + token_children_max);
    CHECK(m.machine.tokens()->find(100) == nullptr);

    TokenTable table;
    table.add(token(1));
    table.add(child(Kind::login, 2, 1));
    for (TokenId id = 3; id <= tokens_max; ++id) {
        table.add(token(id));
    }
    table.make_room(1);
    CHECK(table.tokens().size() == tokens_max - 1);
    CHECK(table.find(2) == nullptr);
    table.make_room(2);  // no more than that
    CHECK(table.tokens().size() == tokens_max - 1);
}

TEST_CASE("tokens: an operator's token needs no sender and always gets all rights") {
    Machine m;
    CHECK(m.provide(token(2, {{"a/", Access::write}})).status == Status::invalid);
    CHECK(m.provide(token(2, all_rights, 100)).status == Status::invalid);
    CHECK(m.provide(token(1)).status == Status::ok);
    const SharedTokens before = m.machine.tokens();
    CHECK(m.provide(token(1)).index == 4);
    CHECK(m.machine.tokens() == before);

    m.create({token(2, {{"a/", Access::write}})}, 1);
    CHECK(m.provide(token(2)).status == Status::ok);
    CHECK(m.machine.tokens()->find(2)->is_permanent_admin());
    CHECK(m.ids() == std::vector<TokenId>{1, 2});
}

TEST_CASE("tokens: earlier cluster versions have none") {
    Machine m(3);
    CHECK(m.create({token(1)}).status == Status::invalid);
    CHECK(m.provide(token(1)).status == Status::invalid);
    CHECK(m.machine.tokens()->empty());
    CHECK(m.set("a", 1).status == Status::ok);
    const std::string bytes = snapshot_of(m.machine);
    CHECK(bytes.size() ==
          snapshot::header_bytes + snapshot::value_head_bytes + 2 + snapshot::footer_bytes);
    CHECK(load(bytes)->digest() == m.machine.digest());
}

TEST_CASE("tokens: a snapshot has them as they were when it began") {
    Machine m;
    const std::uint64_t empty = m.machine.digest();
    CHECK(load(snapshot_of(m.machine))->digest() == empty);

    m.create({token(1)});
    m.create({token(2, {{"a/", Access::write}}, 5'000)}, 1);
    m.create({child(Kind::login, 3, 2), child(Kind::session, 4, 3)}, 2);
    const std::string whole = snapshot_of(m.machine);
    const std::uint64_t digest = m.machine.digest();

    m.machine.begin_snapshot();
    CHECK(m.revoke(2, 1).status == Status::ok);
    CHECK(m.machine.digest() != digest);
    std::string parts;
    while (m.machine.read_snapshot(1, parts)) {
    }
    m.machine.end_snapshot();
    CHECK(parts == whole);

    std::optional<StateMachine> loaded = load(whole);
    REQUIRE(loaded);
    CHECK(loaded->digest() == digest);
    CHECK(loaded->tokens()->tokens().size() == 4);
    CHECK(loaded->next_deadline_ns() == 2'000);
    CHECK(snapshot_of(*loaded) == whole);
}

TEST_CASE("tokens: a damaged snapshot is refused") {
    Machine m;
    m.create({token(1)});
    m.create({child(Kind::login, 3, 1), child(Kind::session, 4, 3)}, 1);
    const std::string whole = snapshot_of(m.machine);
    REQUIRE(load(whole));
    for (std::size_t i = 0; i < whole.size(); ++i) {
        std::string damaged = whole;
        damaged[i] ^= 1;
        CHECK_FALSE_MESSAGE(load(damaged), i);
        CHECK_FALSE(load(std::string_view(whole).substr(0, i)));
    }
}

TEST_CASE("tokens: a table that no state machine writes isn't decoded") {
    const auto decodes = [](std::initializer_list<Token> tokens) {
        cairn::server::v1::TokenTable table;
        for (const Token& each : tokens) {
            encode_token(each, *table.add_tokens());
        }
        return TokenTable::decode(table.SerializeAsString()).has_value();
    };
    const auto inherited = [](Kind kind, std::uint64_t number, TokenId parent) {
        Token made = child(kind, number, parent);
        made.name = "t";
        made.grants = all_rights;
        return made;
    };
    const Token login = inherited(Kind::login, 2, 1);
    const Token session = inherited(Kind::session, 3, 2);
    CHECK(decodes({}));
    CHECK(decodes({token(1), login, session}));
    CHECK_FALSE(decodes({token(1, {{"", Access::write}})}));  // no administrator
    CHECK_FALSE(decodes({login, token(1)}));                  // not sorted
    CHECK_FALSE(decodes({token(1), token(1)}));
    CHECK_FALSE(decodes({token(1), session}));  // an orphan
    CHECK_FALSE(decodes({token(1), inherited(Kind::session, 2, 1)}));
    CHECK_FALSE(decodes({token(1), child(Kind::login, 2, 1)}));  // other rights
    CHECK_FALSE(TokenTable::decode("\xff"));
}

}  // namespace

TEST_CASE("tokens: a grant for backups allows nothing else, and needs its cluster version") {
    const Token for_backups = token(2, {{"", Access::backup}});
    const NameUse backup = NameUse::of_prefix(Access::backup, "");
    CHECK(Rights(for_backups.grants).allows(backup));
    CHECK(Rights(token(1).grants).allows(backup));
    CHECK_FALSE(Rights(token(3, {{"", Access::write}}).grants).allows(backup));
    CHECK_FALSE(is_valid_token(token(3, {{"app/", Access::backup}})));

    Machine earlier(backup_access_version - 1);
    CHECK(earlier.create({token(1), for_backups}).status == Status::invalid);

    Machine current(backup_access_version);
    REQUIRE(current.create({token(1), for_backups}).status == Status::ok);
    CHECK(current.get("a", for_backups.id).status == Status::forbidden);
    CHECK(current.set("a", for_backups.id).status == Status::forbidden);
    CHECK(current.create({token(3)}, for_backups.id).status == Status::forbidden);
    const std::optional<StateMachine> loaded = load(snapshot_of(current.machine));
    REQUIRE(loaded);
    CHECK(loaded->tokens()->find(for_backups.id)->grants == for_backups.grants);
}

TEST_CASE("tokens: a certificate belongs to one token, from version 10 on") {
    const auto with_certificate = [](std::uint64_t number, std::string name) {
        Token made = token(number, all_rights, 100);
        made.certificate = std::move(name);
        return made;
    };
    Machine old(etcd_version - 1);
    old.create({token(1)});
    CHECK(old.create({with_certificate(2, "kube")}, 1).status == Status::invalid);
    CHECK(old.create({token(2, {{"/registry/", Access::read}})}, 1).status == Status::invalid);

    Machine cluster(etcd_version);
    const auto holder = [&cluster](std::string_view name) {
        const Token* const found = cluster.machine.tokens()->find_by_certificate(name);
        return found == nullptr ? 0 : found->id;
    };
    cluster.create({token(1), token(9, {{"/registry/", Access::read}})});
    CHECK(cluster.create({with_certificate(2, "kube")}, 1).status == Status::ok);
    CHECK(cluster.create({with_certificate(3, "kube")}, 1).status == Status::conflict);
    CHECK(cluster.create({with_certificate(3, "a"), with_certificate(4, "a")}, 1).status ==
          Status::conflict);
    for (const std::string& name : {std::string(257, 'c'), std::string("\xff")}) {
        CHECK(cluster.create({with_certificate(3, name)}, 1).status == Status::invalid);
    }
    Token login = child(Kind::login, 3, 1);
    login.certificate = "login";
    CHECK(cluster.create({login}, 1).status == Status::invalid);
    CHECK(holder("kube") == 2);
    for (const char* const name : {"", "a", "kub", "kube2"}) {
        CHECK(holder(name) == 0);
    }
    const std::optional<TokenTable> decoded =
        TokenTable::decode(cluster.machine.tokens()->encode());
    REQUIRE(decoded);
    CHECK(decoded->find_by_certificate("kube") == decoded->find(2));

    const SharedTokens before = cluster.machine.tokens();
    cluster.revoke(2, 1);
    CHECK(holder("kube") == 0);
    CHECK(before->find_by_certificate("kube") != nullptr);
    CHECK(cluster.create({with_certificate(3, "kube")}, 1).status == Status::ok);
    CHECK(holder("kube") == 3);
    cluster.now_ns += 100;
    cluster.apply({});
    CHECK(holder("kube") == 0);
}

namespace {

// Random changes of bound tokens and sign-ins. Token n is bound to the group n % 3.
struct IdentityModel : Machine {
    explicit IdentityModel(std::uint64_t seed) : Machine(identities_version), random(seed) {
        REQUIRE(create({token(1)}).status == Status::ok);
    }

    void step(TokenId id) {
        const TokenId target = 2 + random() % (id - 1);
        const std::string prefix = std::to_string(random() % 4);
        const auto ttl_ns = static_cast<std::int64_t>(random() % 3 == 0 ? 1 + random() % 90 : 0);
        const std::uint64_t action = random() % 6;
        if (action == 0) {
            Token bound = token(id, {{prefix, Access::write}}, ttl_ns);
            bound.issuer = "company";
            bound.claims = {{"groups", std::to_string(id % 3)}};
            REQUIRE(create({bound}, 1).status == Status::ok);
            prefixes[id] = prefix;
        } else if (action == 1) {
            cairn::server::v1::Command command;
            cairn::server::v1::TokenUpdate& update = *command.mutable_tokens()->mutable_update();
            update.set_id(target);
            update.set_ttl_ns(ttl_ns);
            encode_token_grant({prefix, Access::write}, *update.add_grants());
            if (apply(command.SerializeAsString(), 1).status == Status::ok) {
                prefixes.at(target) = prefix;
            }
        } else if (action == 2) {
            revoke(target, 1);
        } else if (action == 3) {
            Token person = token(id, {}, 200);
            person.kind = Kind::identity;
            person.issuer = "company";
            person.matches =
                machine.tokens()->matches_of("company", {{"groups", "0"}, {"groups", "1"}});
            CHECK((create({person}).status == Status::ok) == !person.matches.empty());
        } else {
            create({child(Kind::login, id, target), child(Kind::session, id + 10'000, id)}, target);
        }
        now_ns += 3;
        apply({});
    }

    bool any_allows(const std::vector<TokenId>& matches, const std::string& name) const {
        return std::ranges::any_of(matches, [&](TokenId id) {
            return machine.tokens()->find(id) != nullptr && prefixes.at(id) == name;
        });
    }

    void check() {
        const SharedTokens table = machine.tokens();
        const std::optional<TokenTable> decoded = TokenTable::decode(table->encode());
        REQUIRE(decoded.has_value());
        CHECK(decoded.value_or(TokenTable()).memory_bytes() == table->memory_bytes());
        const std::string name = std::to_string(random() % 4);
        for (const Token* const each : table->tokens()) {
            const Token& owner = *table->find(table->owner_of(each->id));
            if (owner.kind == Kind::identity) {
                CHECK(each->rights->allows({Access::write, name}) ==
                      any_allows(owner.matches, name));
            }
        }
        // A node that is behind names tokens that are gone.
        Token jwt{.name = "company:job"};
        for (const auto& [id, prefix] : prefixes) {
            jwt.matches.insert(jwt.matches.end(), id % 3 == 0 ? 1 : 0, id);
        }
        std::string command;
        encode_set(name, "v", {}, false, command, {});
        append_sender(77'777, command);
        append_identity(jwt, command);
        REQUIRE(read_plain_set(command).has_value());
        CHECK((apply(command).status == Status::ok) == any_allows(jwt.matches, name));
    }

    std::mt19937_64 random;
    std::map<TokenId, std::string> prefixes;  // of all tokens that were ever bound
};

}  // namespace

TEST_CASE("tokens: an identity has the rights of the bound tokens that remain") {
    for (std::uint64_t seed = 1; seed <= 20; ++seed) {
        CAPTURE(seed);
        IdentityModel model(seed);
        for (TokenId id = 2; id < 150; ++id) {
            model.step(id);
            model.check();
        }
    }
}

TEST_CASE("tokens: sign-ins with the same matches share their rights after a change") {
    TokenTable table;
    for (const TokenId id : {1U, 2U, 3U}) {
        Token bound = token(id, {{std::to_string(id), Access::write}});
        bound.issuer = "company";
        bound.claims = {{"groups", "ops"}};
        table.add(bound);
    }
    for (const TokenId id : {4U, 5U, 6U}) {
        Token person = token(id, {}, 200);
        person.kind = Kind::identity;
        person.matches = id == 5 ? std::vector<TokenId>{1, 2} : std::vector<TokenId>{1, 2, 3};
        table.add(person);
    }
    Token changed = *table.find(1);
    changed.grants = {{"new", Access::write}};
    table.update(changed);
    CHECK(table.find(4)->rights.get() == table.find(6)->rights.get());
    CHECK(table.find(6)->allows({Access::write, "new"}));
    CHECK_FALSE(table.find(5)->allows({Access::write, "3"}));
    table.remove(2);
    CHECK(table.find(4)->rights.get() == table.find(6)->rights.get());
    CHECK(table.find(6)->matches == std::vector<TokenId>{1, 3});
    CHECK_FALSE(table.find(6)->allows({Access::write, "2"}));
}

TEST_CASE("tokens: a JWT's plain set has the same result as through protobuf") {
    Machine plain(identities_version);
    Machine parsed(identities_version);
    Token bound = token(2, {{"a", Access::write}});
    bound.issuer = "company";
    bound.claims = {{"groups", "ops"}};
    std::string sender;
    append_sender(77'777, sender);
    append_identity({.name = "company:job", .matches = {2}}, sender);
    std::string set;
    encode_set("a", "v", {}, false, set, {});
    const auto apply_to_both = [&](const std::string& fields) {
        const Status status = plain.apply(set + fields).status;
        // An unknown field keeps the command from read_plain_set().
        const std::string longer = set + std::string("\xf8\x7f\x01") + fields;
        REQUIRE_FALSE(read_plain_set(longer).has_value());
        CHECK(parsed.apply(longer).status == status);
        CHECK(snapshot_of(plain.machine) == snapshot_of(parsed.machine));
        return status;
    };
    for (Machine* const each : {&plain, &parsed}) {
        REQUIRE(each->create({token(1)}).status == Status::ok);
        REQUIRE(each->create({bound}, 1).status == Status::ok);
    }
    REQUIRE(read_plain_set(set + sender).has_value());
    for (std::size_t at = 0; at < sender.size(); ++at) {
        for (const int change : {1, 2, 8, 16, 0x7f, 0x80, 0xff}) {
            std::string changed = sender;
            changed[at] = static_cast<char>(changed[at] ^ change);
            apply_to_both(changed);
            CHECK(apply_to_both(sender) == Status::ok);
        }
    }
    plain.revoke(2, 1);
    parsed.revoke(2, 1);
    CHECK(apply_to_both(sender) != Status::ok);
}
