#include "server/client/history/local_plan.h"

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <utility>

#include "server/client/api/value_requests.h"
#include "server/client/history/plan_json.h"
#include "server/client/terminal/failure.h"
#include "server/client/values/listing.h"
#include "server/client/values/write_limits.h"

namespace cairn::client {
namespace {

// Each read has ended when it returns, so no procedure ever waits.
class BlockingReads final : public plan::Reads {
 public:
    explicit BlockingReads(Session& session) : session_(session) {}

    plan::Procedure<plan::Result<plan::ValuesPage>> list(plan::ValuesQuery query) override {
        co_return read_values(query);
    }
    plan::Procedure<plan::Result<std::optional<plan::Value>>> get(
        std::string name, std::optional<plan::Index> at) override {
        co_return read_value_at(name, at);
    }
    plan::Procedure<plan::Result<plan::ChangesPage>> changes(plan::ChangesQuery query) override {
        co_return read_changes(query);
    }

    bool may_write(std::string_view name) const override { return limits_.may_write(name); }
    std::int64_t now_ns() const { return limits_.clock().utc_ns(); }

    // Throws the node's error if the planner has only passed it on.
    void throw_if_from_node(const plan::Problem& problem) const {
        if (refusal_ && problem.detail == refusal_->verdict.reason) {
            throw RequestFailure{*refusal_, {}};
        }
    }

 private:
    plan::Result<plan::ValuesPage> read_values(const plan::ValuesQuery& query);
    plan::Result<std::optional<plan::Value>> read_value_at(const std::string& name,
                                                           std::optional<plan::Index> at);
    plan::Result<plan::ChangesPage> read_changes(const plan::ChangesQuery& query);
    // Only a missing right is for the planner to see. Other errors are thrown.
    plan::Problem forbidden_or_throw(const Asked& asked);

    Session& session_;
    const WriteLimits limits_{session_.endpoints};
    std::optional<Asked> refusal_;  // the last one
};

plan::Problem BlockingReads::forbidden_or_throw(const Asked& asked) {
    if (asked.reply.status != 403) {
        throw RequestFailure{asked, {}};
    }
    refusal_ = asked;
    return {server::Reason::not_permitted, asked.verdict.reason};
}

plan::Result<plan::ValuesPage> BlockingReads::read_values(const plan::ValuesQuery& query) {
    const auto page = call(session_.endpoints,
                           ListValues{.prefix = query.prefix,
                                      .keys_only = query.only_leases,
                                      .with_details = true,
                                      .only = query.only_leases ? "leases" : "",
                                      .after = query.after,
                                      .at = query.only_leases ? "" : std::to_string(query.at)});
    if (!page) {
        return forbidden_or_throw(page.asked);
    }
    // A faulty server could keep the planner running forever.
    if (page->next && *page->next <= query.after) {
        throw foreign_answer(page.asked);
    }
    plan::ValuesPage found{.next = page->next};
    for (const Json& entry : page->values) {
        const auto& [name, value] = found.values.emplace_back(name_of(entry), plan_value_of(entry));
        if (!name.starts_with(query.prefix) || (!value.bytes && !query.only_leases)) {
            throw foreign_answer(page.asked);
        }
    }
    return found;
}

plan::Result<std::optional<plan::Value>> BlockingReads::read_value_at(
    const std::string& name, std::optional<plan::Index> at) {
    const auto found =
        call(session_.endpoints,
             GetValue{.name = name, .at = at ? std::to_string(*at) : "", .with_details = true});
    if (found.status() == exit_not_found) {
        return std::optional<plan::Value>();
    }
    if (!found) {
        return forbidden_or_throw(found.asked);
    }
    return std::optional(plan_value_of(parse_json(found.asked.reply.body)));
}

plan::Result<plan::ChangesPage> BlockingReads::read_changes(const plan::ChangesQuery& query) {
    const auto page = call(session_.endpoints, ListChanges{.prefix = query.prefix,
                                                           .since = std::to_string(query.since),
                                                           .until = std::to_string(query.until),
                                                           .keys_only = query.keys_only,
                                                           .after = query.after});
    if (!page) {
        return forbidden_or_throw(page.asked);
    }
    if (!page->next.empty() && page->next == query.after) {
        throw foreign_answer(page.asked);
    }
    plan::ChangesPage found{
        .next = page->next, .hidden = page->hidden, .lacks_moves = page->lacks_moves};
    for (const Json& entry : page->changes) {
        const plan::Change& change = found.changes.emplace_back(change_of(entry));
        if (!query.keys_only &&
            ((change.before && !change.before->bytes) || (change.after && !change.after->bytes))) {
            throw foreign_answer(page.asked);
        }
    }
    return found;
}

// Every token may list changes, whatever its grants are. If a proxy drops the header, the newest
// change serves as well, because nothing that the token can read has changed since.
plan::Index present_index(Session& session) {
    const auto page = call_or_throw(session, ListChanges{.limit = 1, .keys_only = true});
    const std::string& header = page.asked.reply.index;
    plan::Index index = number_of(page->changes.empty() ? page->oldest : page->changes[0], "index");
    std::from_chars(header.data(), header.data() + header.size(), index);
    if (index != 0) {
        return index;
    }
    const auto list =
        call_or_throw(session, ListValues{.limit = 1, .keys_only = true, .needs_index = true});
    if (!list->index) {
        throw foreign_answer(list.asked);
    }
    return *list->index;
}

plan::Procedure<> keep_result(plan::Procedure<plan::Result<plan::Summary>> planner,
                              plan::Result<plan::Summary>& result) {
    result = co_await planner;
}

}  // namespace

plan::Result<plan::Summary> make_local_plan(const plan::Request& request, std::uint64_t planned_at,
                                            const plan::Sink& sink, Session& session) {
    BlockingReads reads(session);
    plan::Planning planning{.reads = reads,
                            .index = planned_at != 0 ? planned_at : present_index(session),
                            .now_ns = reads.now_ns(),
                            .held_bytes_max = held_bytes_max()};
    plan::Result<plan::Summary> result;
    server::Procedures([] {}).spawn(keep_result(plan::make_plan(request, planning, sink), result));
    if (!result) {
        reads.throw_if_from_node(result.error());
    }
    return result;
}

}  // namespace cairn::client
