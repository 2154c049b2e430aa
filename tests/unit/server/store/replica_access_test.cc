// Replica: what the gateways know of the access tokens, and who may administrate.
#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "tests/unit/server/support/replica_group.h"
#include "tests/unit/server/support/replica_rig.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

fsm::Token administrator(char letter) {
    fsm::Token token;
    token.hash.assign(fsm::token_hash_bytes, letter);
    token.id = fsm::token_id_of(token.hash);
    token.name = "admin";
    token.grants = {{"", fsm::Access::admin}};
    return token;
}

std::string version_command(fsm::Version version = fsm::latest_version) {
    std::string command;
    fsm::encode_version(version, command);
    return command;
}

std::string creation(const fsm::Token& token, fsm::TokenId sender = 0) {
    std::string command;
    fsm::encode_create_tokens(std::vector{token}, command);
    if (sender != 0) {
        fsm::append_sender(sender, command);
    }
    return command;
}

std::string revocation(const fsm::Token& token, const fsm::Token& by) {
    std::string command;
    fsm::encode_revoke_token(token.id, command);
    fsm::append_sender(by.id, command);
    return command;
}

bool knows(const NodeView& view, const fsm::Token& token) {
    const fsm::SharedTokens tokens = view.tokens.get();
    return tokens != nullptr && tokens->find(token.id) != nullptr;
}

raft::Entry entry(raft::Index index, const std::string& command) {
    return {index, 1, 1, raft::EntryKind::command, raft::Payload::copy_of(command)};
}

}  // namespace

TEST_CASE("replica: the gateways know a token before its creator does") {
    Rig rig;
    const std::uint64_t version = rig.view.tokens.version();
    rig.write(set_command("n", "v"));
    CHECK(rig.view.tokens.version() == version);  // no change, no work for the gateways

    const fsm::Token first = administrator('a');
    const auto change = rig.submit(Write{.command = creation(first)});
    rig.settle();
    CHECK(change->answer.output.status == fsm::Status::ok);
    CHECK(knows(rig.view, first));
    const auto read = rig.submit(ConfirmTokens{});
    rig.settle();
    CHECK(rig.is_done(read));
    CHECK(read->failure == Failure::none);
}

TEST_CASE("replica: after a restart, tokens count once the log is applied") {
    const raft::Configuration configuration = raft::configuration_of({1, 2, 3});
    const std::vector<raft::Entry> plain{entry(1, version_command()),
                                         entry(2, set_command("n", "v"))};
    Rig without(configuration, Rig::options({}), core_options(), plain);
    CHECK(without.view.tokens.get() != nullptr);

    const fsm::Token first = administrator('a');
    Rig follower(configuration, Rig::options({}), core_options(),
                 {entry(1, version_command()), entry(2, creation(first))});
    CHECK(follower.view.tokens.get() == nullptr);
    follower.pass(3000 * ms);  // no leader
    CHECK(follower.view.tokens.get() == nullptr);
    CHECK(follower.port.done.empty());

    Rig alone(raft::configuration_of({1}), Rig::options({}), core_options(),
              {entry(1, version_command()), entry(2, creation(first))});
    CHECK(alone.view.tokens.get() == nullptr);
    alone.pass(500 * ms);
    CHECK(knows(alone.view, first));
}

TEST_CASE("replica: an exposed node serves nobody before there is a token") {
    NodeOptions options = Rig::options({});
    options.needs_tokens = true;
    Rig rig(raft::configuration_of({1}), options);
    rig.pass(2000 * ms);
    CHECK(rig.view.tokens.get() == nullptr);
    rig.write(creation(administrator('a')));
    CHECK(knows(rig.view, administrator('a')));
}

TEST_CASE("replica: the operator's token is created on any node, and stays revoked") {
    NodeOptions options = Rig::options({});
    options.operator_token = administrator('o');
    Group group(3, false, options);
    const auto all_know = [&group, &options] {
        return std::ranges::all_of(group.members, [&](const auto& member) {
            return knows(member->view, *options.operator_token);
        });
    };
    CHECK(group.pass_until(all_know, 1500 * ms));
    const raft::Index last = group.leader()->core().log().last_index();
    group.pass(5000 * ms);
    CHECK(group.leader()->core().log().last_index() == last);

    const fsm::Token other = administrator('x');
    group.write(*group.leader(), creation(other, options.operator_token->id));
    group.write(*group.leader(), revocation(*options.operator_token, other));
    const raft::Index revoked = group.leader()->core().log().last_index();
    group.pass(5000 * ms);
    CHECK_FALSE(all_know());
    CHECK(group.leader()->core().log().last_index() == revoked);  // nobody proposes it
}

TEST_CASE("replica: a revocation of the operator's token in old data lasts") {
    NodeOptions options = Rig::options({});
    const fsm::Token file = administrator('o');
    const fsm::Token other = administrator('x');
    options.operator_token = file;
    Rig rig(raft::configuration_of({1}), options, core_options(),
            {entry(1, version_command(fsm::tokens_version)), entry(2, creation(file)),
             entry(3, creation(other, file.id)), entry(4, revocation(file, other))});
    rig.pass(4000 * ms);
    CHECK_FALSE(knows(rig.view, file));
    CHECK(rig.view.tokens.get()->is_revoked(file.id));
}

TEST_CASE("replica: a follower forwards the operator's token, one at a time") {
    NodeOptions options = Rig::options({});
    options.operator_token = administrator('o');
    Rig rig(raft::configuration_of({1, 2, 3}), options, core_options(),
            {entry(1, version_command())});
    const auto hear_leader = [&rig] {
        raft::AppendEntries append{.header = {1, 2, 1, 1}};
        append.prev_log_index = append.prev_log_term = append.leader_commit = 1;
        rig.host.on_message(append);
        rig.host.on_delivered();
        rig.pass(50 * ms);
    };
    const auto requests = [&rig] {
        return std::ranges::count_if(rig.transport.notes, [](const FakeTransport::Note& sent) {
            return sent.to == 2 && sent.note.forward_requests_size() == 1 &&
                   fsm::changes_tokens(sent.note.forward_requests(0).command());
        });
    };
    for (int i = 0; i < 80; ++i) {
        hear_leader();
    }
    CHECK(requests() == 1);  // it waits for the answer
    for (int i = 0; i < 80; ++i) {
        hear_leader();
    }
    CHECK(requests() == 2);  // after the timeout
}

TEST_CASE("replica: a node isn't ready until it has tried to add a new operator's token") {
    NodeOptions options = Rig::options({});
    options.operator_token = administrator('o');
    Rig rig(raft::configuration_of({1, 2, 3}), options, core_options());
    raft::AppendEntries append{.header = {1, 2, 1, 1}};
    append.entries = {entry(1, version_command()), entry(2, creation(administrator('x')))};
    const auto is_ready_after = [&](std::int64_t duration_ns) {
        append.leader_commit = append.entries.size();
        for (std::int64_t passed_ns = 0; passed_ns < duration_ns; passed_ns += 50 * ms) {
            rig.host.on_message(append);
            rig.host.on_delivered();
            rig.pass(50 * ms);
        }
        const auto status = rig.submit(GetStatus{{.consistency = Consistency::local}});
        rig.settle();
        return status->answer.ready;
    };
    CHECK_FALSE(is_ready_after(200 * ms));
    SUBCASE("the token is added") {
        std::string command;
        fsm::encode_operator_token(*options.operator_token, command);
        append.entries.push_back(entry(3, command));
        CHECK(is_ready_after(200 * ms));
    }
    SUBCASE("the attempt is lost with its leader") {
        append.header = {1, 3, 1, 2};
        CHECK_FALSE(is_ready_after(3000 * ms));
        CHECK(is_ready_after(6000 * ms));  // the second attempt has timed out
    }
    SUBCASE("the attempt fails, and the other tokens still work") {
        CHECK(is_ready_after(6000 * ms));
    }
}

TEST_CASE("replica: the leader refuses administration with a token that was revoked") {
    Group group;
    const fsm::Token first = administrator('a');
    const fsm::Token second = administrator('b');
    group.write(*group.leader(), creation(first));
    group.write(*group.leader(), creation(second, first.id));
    Member& follower = group.follower();
    const auto ask = [&](auto query) {
        auto asked = follower.submit(std::move(query), 2000);
        CHECK(group.pass_until([&] { return Group::is_done(follower, asked); }));
        return asked;
    };
    const auto add = [&](raft::NodeId id) {
        return ask(ChangeMember{.member = id, .address = address_of_node(id), .sender = second.id});
    };
    CHECK(add(8)->answer.is_changed);
    group.write(*group.leader(), revocation(second, first));
    const auto refused = add(9);
    CHECK(refused->failure == Failure::conflict);
    CHECK(refused->error.find("token") != std::string::npos);
    CHECK_FALSE(group.leader()->configuration().contains(9));

    const raft::NodeId target = follower.view.node;
    CHECK(ask(TransferLeadership{target, second.id})->failure == Failure::unknown);
    CHECK_FALSE(follower.replica.leads());
    CHECK(ask(TransferLeadership{target, first.id})->failure == Failure::none);
    CHECK(follower.replica.leads());
}

TEST_CASE("replica: clients of all stores learn why the leader rejects a node that had caught up") {
    Group group;
    Member& rejected = group.follower();
    raft::PeerStatus leader;
    leader.id = rejected.core().leader_id();
    leader.rejection = "the cluster knows it with a different data directory";
    rejected.transport.statuses = {leader};

    const auto read = rejected.submit(ConfirmTokens{});
    rejected.host.turn();
    REQUIRE(Group::is_done(rejected, read));
    CHECK(read->failure == Failure::no_leader);
    CHECK(read->error.find(leader.rejection) != std::string::npos);
}
