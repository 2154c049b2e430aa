// `cairn members`, with add, remove and lead.
#include "server/client/session/members.h"

#include <cstdint>

#include <spdlog/fmt/fmt.h>

#include "server/base/address.h"
#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/settings/initial_cluster.h"

namespace cairn::client {
namespace {

server::Expected<std::string> parse_member_address(const std::string& text) {
    const auto address = server::parse_address(text, server::PortZero::refused);
    return address ? server::Expected<std::string>(address->text()) : address.error();
}

void add_member_id(CLI::App& app, std::uint64_t& id) {
    add_option(app, "ID", "", id, server::parse_node_id, "Id of the member").required();
}

class ListMembersCommand final : public RequestCommand<GetCluster> {
    int run(Session& session) override {
        const auto cluster = call_or_throw(session, request_);
        return printed(session.json ? json_line(cluster.asked.reply.body)
                                    : members_text(complete_view(session, cluster)),
                       number_of(cluster->all, "leader") != 0 ? exit_done : exit_unavailable);
    }
};

class AddMemberCommand final : public RequestCommand<AddMember> {
    void add_flags(CLI::App& app) override {
        add_member_id(app, request_.id);
        add_option(app, "ADDRESS", "", request_.raft, parse_member_address,
                   "Raft address of the member, HOST:PORT")
            .required();
        app.add_flag("--learner", request_.is_learner, "Never give it a vote");
    }

    int run(Session& session) override {
        const auto member = call(session.endpoints, request_);
        return report_response(
            session, member.asked,
            fmt::format("{} node {} at {}\n",
                        member.asked.reply.status == 201 ? "added" : "already a member:",
                        member->id, server::printable(member->raft)));
    }
};

class RemoveMemberCommand final : public RequestCommand<RemoveMember> {
    void add_flags(CLI::App& app) override { add_member_id(app, request_.id); }

    int run(Session& session) override {
        const auto member = call(session.endpoints, request_);
        return report_response(session, member.asked, fmt::format("removed node {}\n", member->id));
    }
};

class LeadCommand final : public RequestCommand<MoveLeader> {
    void add_flags(CLI::App& app) override { add_member_id(app, request_.id); }

    int run(Session& session) override {
        const auto leader = call(session.endpoints, request_);
        return report_response(session, leader.asked,
                               fmt::format("node {} is now the leader\n", leader->id));
    }
};

}  // namespace

void add_members_commands(CommandSet& commands) {
    CLI::App& members =
        commands.add<ListMembersCommand>("Cluster", "members", "List, add or remove members");
    members.require_subcommand(0, 1);
    commands.add<ListMembersCommand>(members, "list", "List the members; the default");
    commands.add<AddMemberCommand>(members, "add", "Add a member");
    commands.add<RemoveMemberCommand>(members, "remove", "Remove a member");
    commands.add<LeadCommand>(members, "lead", "Move leadership to a member");
}

}  // namespace cairn::client
