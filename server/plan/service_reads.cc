#include "server/plan/service_reads.h"

#include <algorithm>

#include "fsm/history/write_times.h"
#include "server/service/history_calls.h"

namespace cairn::plan {
namespace {

using server::Moment;
using server::Reason;

constexpr std::size_t read_page_size = 1000;

// The planner has other ways to find leases, so this refusal must not get into the audit log.
bool is_refused_silently(const server::List& list, const server::Caller& caller) {
    return list.only.leases &&
           !caller.allows(fsm::NameUse::of_prefix(fsm::Access::read, list.prefix));
}

// Nor must a look at a lease, without which the planner skips its values.
bool is_refused_silently(const server::Get& get, const server::Caller& caller) {
    return !get.at && !caller.allows({fsm::Access::read, get.name});
}

bool is_refused_silently(const auto& /*call*/, const server::Caller& /*caller*/) {
    return false;
}

}  // namespace

ServiceReads::ServiceReads(server::Service& service, server::Context& context, Index min_index,
                           std::function<std::size_t()> held_bytes)
    : service_(service),
      context_(context),
      options_{server::Consistency::local, min_index},
      held_bytes_(std::move(held_bytes)),
      deadline_(std::chrono::steady_clock::now() +
                std::chrono::milliseconds(service.timeout_ms(context))),
      charge_(server::Use::call, service.open_account(context)) {}

server::Task ServiceReads::run_to_end(Procedure<> procedure) {
    co_await service_.worker().run(true, [&] {
        procedures_.spawn(std::move(procedure));
        return true;
    });
    while (procedures_.size() != 0) {
        co_await pending_call_();
        co_await service_.worker().run(true, [this] {
            procedures_.turn(0);
            return true;
        });
        // The page will never be formatted, and what remains of it is in `held_bytes_`.
        if (context_.room.charge != nullptr) {
            context_.room.charge->set(0);
        }
    }
    page_bytes_ = 0;
}

template <class Call>
Procedure<server::ResultOf<Call>> ServiceReads::await_call(Call call) {
    std::optional<server::ResultOf<Call>> result;
    pending_call_ = [&] { return make_call(call, result); };
    co_await procedures_.until([&] { return result.has_value(); });
    co_return std::move(*result);
}

template <class Call>
server::Task ServiceReads::make_call(Call& call, std::optional<server::ResultOf<Call>>& result) {
    context_.receipt = {};
    if (std::optional<Problem> problem = check_limits()) {
        result.emplace(std::move(*problem));
    } else if (is_refused_silently(call, context_.caller)) {
        result.emplace(Problem{Reason::not_permitted, "Your token doesn't allow that read."});
    } else {
        result.emplace(co_await service_.call(context_, std::move(call)));
        // Only a denial has the line that the request needs in the audit log.
        context_.receipt.is_settled =
            !*result && end_of(result->error().reason).kind == server::RequestEnd::Kind::denied;
    }
}

std::optional<Problem> ServiceReads::check_limits(std::size_t more_bytes) {
    if (context_.is_client_gone || std::chrono::steady_clock::now() > deadline_) {
        return Problem{Reason::timeout,
                       "The plan wasn't ready in time; change less at once, or choose a longer "
                       "timeout, such as ?timeout=60s."};
    }
    return charge(more_bytes);
}

std::optional<Problem> ServiceReads::charge(std::size_t more_bytes) {
    // The planner compares two lists, and keeps a page of each.
    wanted_bytes_ = held_bytes_() + 2 * page_bytes_ + more_bytes;
    if (charge_.try_set(wanted_bytes_)) {
        return std::nullopt;
    }
    return server::passing(Reason::overloaded, server::too_much_buffered);
}

// The plan's calls have their own charges, and the plan alone can use up the share that they need.
bool ServiceReads::exceeds_memory() const {
    const server::Account& account = *charge_.account();
    const auto& pool = *account.pool;
    // The body of a sync is the plan's own memory too.
    const std::size_t own_bytes = charge_.bytes() + account.balance.of(server::Use::request);
    const std::size_t others_bytes = std::max(pool.balance.total(), own_bytes) - own_bytes;
    return wanted_bytes_ > pool.limits.bytes_max / 2 ||
           (wanted_bytes_ > sure_bytes() && others_bytes < wanted_bytes_ / 2);
}

Value ServiceReads::value_of(const fsm::Value& value) const {
    const std::int64_t offset_ns = context_.receipt.served->utc_offset_ns;
    return {value.bytes,
            value.index,
            value.deadline_ns == 0 ? 0 : fsm::utc_of(value.deadline_ns, offset_ns),
            value.lease,
            value.create_index(),
            false,
            value.is_lock(),
            value.marks.type()};
}

Procedure<Result<ValuesPage>> ServiceReads::list(ValuesQuery query) {
    server::List list{.prefix = std::move(query.prefix),
                      .read = options_,
                      .after = std::move(query.after),
                      .limit = read_page_size,
                      .search = {},
                      .at = query.only_leases ? std::nullopt : std::optional(Moment{query.at}),
                      .only = {.leases = query.only_leases},
                      .last = std::move(query.last)};
    Result<fsm::Page> found = co_await await_call(std::move(list));
    if (!found) {
        co_return found.error();
    }
    ValuesPage page;
    std::size_t name_bytes = 0;
    for (fsm::ListItem& item : found->items) {
        name_bytes += item.name.size();
        page.values.emplace_back(std::move(item.name), value_of(item.value));
    }
    page_bytes_ = std::max(page_bytes_, name_bytes);
    if (!found->next.empty()) {
        page.next = std::move(found->next);
    }
    co_return page;
}

Procedure<Result<std::optional<Value>>> ServiceReads::get(std::string name,
                                                          std::optional<Index> at) {
    server::Get get{.name = std::move(name), .read = options_, .details = !at};
    get.at = at ? std::optional(Moment{*at}) : std::nullopt;
    const Result<server::Get::Answer> found = co_await await_call(std::move(get));
    if (!found) {
        co_return found.error();
    }
    std::optional<Value> value;
    if (found->value) {
        value = value_of(*found->value);
        value->is_lease = found->tied_count != 0;
    }
    co_return value;
}

Procedure<Result<ChangesPage>> ServiceReads::changes(ChangesQuery query) {
    server::FindChanges find{std::move(query.prefix),
                             {.read = options_,
                              .since = Moment{query.since},
                              .until = Moment{query.until},
                              .after = fsm::Cursor::parse(query.after),
                              .limit = query.limit,
                              .keys_only = query.keys_only},
                             std::move(query.bounds)};
    Result<server::ListChanges::Answer> found = co_await await_call(std::move(find));
    if (!found) {
        co_return found.error();
    }
    ChangesPage page{{}, found->next ? found->next->format() : "", found->hidden};
    for (fsm::Event& event : found->changes) {
        Change& change =
            page.changes.emplace_back(Change{std::move(event.name), event.at_index, event.time_ns,
                                             event.attribution, event.expired});
        change.moved_to = event.attribution.move().to;
        change.moved_from = event.attribution.move().from;
        change.may_be_move = !event.records_moves;
        if (const fsm::Value* const ended = event.ended()) {
            change.before = value_of(*ended);
        }
        if (event.kind != fsm::Event::Kind::deleted) {
            change.after = value_of(event.value);
        }
    }
    co_return page;
}

}  // namespace cairn::plan
