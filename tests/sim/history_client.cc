#include "tests/sim/history_client.h"

#include <algorithm>
#include <map>

#include "cairn/server/v1/transaction.pb.h"
#include "fsm/transaction.h"
#include "server/plan/rules.h"
#include "tests/sim/administrator.h"

namespace cairn::sim {

namespace {

constexpr const char* own_folder = "undo/";
constexpr std::uint64_t own_names = 4;
constexpr std::int64_t actions_per_run = 84;

std::string own_name(std::uint64_t number) {
    return own_folder + std::to_string(number);
}

bool is_temporary(const fsm::Value* value) {
    return value != nullptr && (value->deadline_ns != 0 || value->lease);
}

bool has_same_bytes(const fsm::Value* a, const fsm::Value* b) {
    return a == nullptr || b == nullptr ? a == b : *a->bytes == *b->bytes;
}

plan::Value as_listed(const fsm::Value& value, bool is_lease) {
    return {value.bytes,          value.index, value.deadline_ns, value.lease,
            value.create_index(), is_lease,    value.is_lock()};
}

}  // namespace

HistoryClient::HistoryClient(Surroundings surroundings, Nodes& nodes)
    : world_(surroundings), nodes_(nodes), random_(world_.random.stream("history client")) {}

void HistoryClient::start() {
    if (world_.swarm.uses_history) {
        world_.queue.after(random_.around(world_.swarm.faults_until_ns / actions_per_run),
                           [this] { act(); });
    }
}

void HistoryClient::act() {
    if (finishing_) {
        return;
    }
    const std::uint64_t drawn = random_.below(70);
    // A node that is away should miss a forget.
    const auto has_missed_none = [this](const auto& each) {
        const SimNode& node = *each.second;
        return !node.is_running() && !node.is_retired() && !node.has_missed_forget(world_.store());
    };
    if (world_.swarm.forgets && told_index_ != 0 &&
        random_.chance(std::ranges::any_of(nodes_, has_missed_none) ? 5000 : 300)) {
        forget();
    } else if (drawn < 25 || told_index_ == 0) {
        write();
    } else if (drawn < 40) {
        revert();
    } else if (drawn < 55) {
        list_changes();
    } else if (drawn < 62) {
        list_past("", any_moment(), [](const auto&) {});
    } else {  // for ForgetCheck
        const std::string name = any_name();
        ask<server::ListVersions>(any_node(), {.name = name}, [](const auto&) {});
    }
    start();
}

raft::NodeId HistoryClient::any_node() {
    std::vector<raft::NodeId> ids;
    for (const auto& [id, node] : nodes_) {
        if (node->is_running()) {
            ids.push_back(id);
        }
    }
    return ids.empty() ? nodes_.begin()->first : random_.pick(ids);
}

raft::Index HistoryClient::any_moment() {
    const raft::Index forgotten = reference().forgotten_at(told_index_);
    if (forgotten > reference().first_index() && random_.chance(4000)) {
        return forgotten - random_.below(2);
    }
    const raft::Index reach = random_.chance(5000) ? 100 : told_index_;
    return told_index_ -
           random_.below(std::min(reach, told_index_ - reference().first_index() + 1));
}

std::string HistoryClient::any_name() {
    return own_name(random_.below(own_names));
}

void HistoryClient::write() {
    server::v1::Transaction transaction;
    server::v1::TransactionOperation& operation = *transaction.add_operations();
    if (random_.chance(2500)) {
        operation.mutable_delete_()->set_name(any_name());
    } else {
        auto& put = *operation.mutable_put();
        put.set_name(any_name());
        put.set_value("past-" + std::to_string(world_.store()) + "-" + std::to_string(++values_));
        world_.observer.reference().note_asked(put.value(), world_.queue.now_ns());
        if (random_.chance(1500) && world_.swarm.has_deadlines) {
            put.mutable_ttl()->set_seconds(random_.between(1, 3));
        } else if (const std::string lease = any_name();
                   lease != put.name() && random_.chance(2000)) {
            put.set_lease(lease);
        }
    }
    commit(transaction, [](const auto&) {});
}

void HistoryClient::commit(const server::v1::Transaction& transaction, Then<server::Write> then) {
    server::Write change;
    fsm::encode_transaction(transaction, change.command);
    fsm::append_sender(operator_in(world_.store()), change.command);
    ask<server::Write>(any_node(), std::move(change), std::move(then));
}

void HistoryClient::forget() {
    server::Write change;
    const raft::Index forgotten =
        std::max(reference().forgotten_at(told_index_), reference().first_index() - 1);
    fsm::encode_forget(forgotten + random_.below(told_index_ - forgotten + 1), change.command);
    fsm::append_sender(operator_in(world_.store()), change.command);
    ask<server::Write>(any_node(), std::move(change), [](const auto&) {});
}

void HistoryClient::list_past(const std::string& prefix, raft::Index moment,
                              const Then<server::List>& then) {
    const raft::Index forgotten = reference().forgotten_at(told_index_);
    const auto check = [=, this](const server::Asked<server::List>& list) {
        if (list.failure == server::Failure::too_old && moment < forgotten) {
            world_.trace.sometimes("forgotten past refused");
        }
        if (list.failure != server::Failure::none) {
            return;
        }
        check_values(list.answer.items, prefix, moment, "a list");
        if (moment == forgotten) {
            world_.trace.sometimes("read at the forgotten moment");
        }
        then(list);
    };
    ask<server::List>(any_node(), {.prefix = prefix, .at = server::Moment{moment}}, check);
}

void HistoryClient::check_values(const std::vector<fsm::ListItem>& items, const std::string& prefix,
                                 raft::Index index, const char* what) const {
    const std::vector<std::string> names = reference().names_at(prefix, index);
    require(items.size() == names.size(), what, " at ", index, " has ", items.size(), " of ",
            names.size(), " values");
    for (std::size_t i = 0; i < names.size(); ++i) {
        const fsm::Value& expected = *reference().value_at(names[i], index);
        const fsm::Value& value = items[i].value;
        require(items[i].name == names[i] && *value.bytes == *expected.bytes &&
                    value.index == expected.index && value.version() == expected.version() &&
                    value.create_index() == expected.create_index() &&
                    value.lease.or_empty() == expected.lease.or_empty(),
                what, " at ", index, " has another ", names[i]);
    }
}

// ---- changes

void HistoryClient::list_changes() {
    constexpr auto under = fsm::NameBounds::of_prefix;
    static const std::vector<std::vector<fsm::NameBounds>> prefixes{
        {under("")}, {under("even/")}, {under(own_folder)}, {under("odd/"), under(own_folder)}};
    const raft::Index one = any_moment();
    const raft::Index other = any_moment();
    server::ListChanges query{.ranges = random_.pick(prefixes),
                              .until = server::Moment{std::max(one, other)},
                              .by = random_.chance(1000) ? operator_token().name : "",
                              .limit = random_.near(random_.chance(5000) ? 2 : 20)};
    if (random_.chance(5000)) {
        query.since = server::Moment{std::min(one, other)};
    }
    list_page(query, reference().first_after({std::max(one, other)}), 4);
}

void HistoryClient::list_page(const server::ListChanges& query, std::size_t end, int pages_left) {
    const raft::NodeId at = any_node();
    ask<server::ListChanges>(at, query, [=, this](const server::Asked<server::ListChanges>& page) {
        if (page.failure == server::Failure::too_old) {
            world_.trace.sometimes("changes gone");
        }
        if (page.failure != server::Failure::none) {
            return;
        }
        const std::size_t next_end = check_page(page, end);
        const std::vector<fsm::Event>& changes = page.answer.changes;
        const server::Replica* const replica = nodes_.at(at)->replica_of(world_.store());
        if (!changes.empty() && replica != nullptr &&
            fsm::Cursor::before(changes.back()) < replica->state().oldest_in_memory().place) {
            world_.trace.sometimes("changes listed from the disk");
        }
        if (!page.answer.next && query.after) {
            world_.trace.sometimes("changes listed over several pages");
        }
        if (page.answer.next && pages_left > 1) {
            server::ListChanges next = query;
            next.after = page.answer.next;
            list_page(next, next_end, pages_left - 1);
        }
    });
}

std::size_t HistoryClient::check_page(const server::Asked<server::ListChanges>& page,
                                      std::size_t end) const {
    const server::ListChanges& query = page.query;
    const std::vector<fsm::Event>& events = reference().events();
    const std::size_t first = query.since ? reference().first_after({query.since->index}) : 0;
    // Moves `end` to the next event that the query selects. Null if there is none.
    const auto take = [&]() -> const fsm::Event* {
        while (end > first) {
            const fsm::Event& event = events[--end];
            const auto has = [&event](const auto& each) {
                return event.name.starts_with(each.first);
            };
            if (std::ranges::any_of(query.ranges, has) &&
                (query.by.empty() || query.by == event.attribution.author())) {
                return &event;
            }
        }
        return nullptr;
    };
    for (fsm::Event change : page.answer.changes) {
        const fsm::Event* const expected = take();
        // The page's offset must give the expiry times that the change had when it happened.
        const std::int64_t shift_ns =
            page.served.utc_offset_ns - (change.time_ns - reference().at(change.at_index).time_ns);
        change.value.deadline_ns += change.value.deadline_ns == 0 ? 0 : shift_ns;
        if (change.prev_value && change.prev_value->deadline_ns != 0) {
            change.prev_value->deadline_ns += shift_ns;
        }
        // A restored store has no time of day at its first entry, which can expire values.
        if (expected != nullptr && reference().origin_index() > 1 &&
            reference().at(change.at_index).entry.kind == raft::EntryKind::no_op) {
            change.value.deadline_ns = expected->value.deadline_ns;
        }
        require(expected != nullptr && digest_of(change) == digest_of(*expected) &&
                    change.time_ns == expected->time_ns &&
                    change.attribution.author() == expected->attribution.author() &&
                    change.attribution.comment() == expected->attribution.comment() &&
                    change.attribution.move().from == expected->attribution.move().from &&
                    change.attribution.move().to == expected->attribution.move().to,
                "the change of ", change.name, " at ", change.at_index,
                " is listed, but isn't the next one");
    }
    if (const fsm::Event* const missing = page.answer.next ? nullptr : take()) {
        // Only a list without `since` may end where the history does, and it must say so.
        require(!query.since && page.answer.oldest &&
                    fsm::Cursor::before(*missing) < page.answer.oldest->place,
                "a list of changes ends without that of ", missing->name, " at ",
                missing->at_index);
    }
    return end;
}

// ---- revert, with the planner's rules

void HistoryClient::revert() {
    const raft::Index moment = any_moment();
    list_past(own_folder, moment, [this, moment](const server::Asked<server::List>& past) {
        const auto go_on = [this, moment,
                            then = past.answer](const server::Asked<server::List>& present) {
            if (present.failure == server::Failure::none) {
                write_difference(then, present.answer, moment, present.served.index);
            }
        };
        ask<server::List>(any_node(), {.prefix = own_folder, .details = true}, go_on);
    });
}

void HistoryClient::write_difference(const fsm::Page& then, const fsm::Page& now,
                                     raft::Index moment, raft::Index listed) {
    std::map<std::string, plan::Item> differences;
    for (const fsm::ListItem& item : then.items) {
        differences[item.name].wanted = as_listed(item.value, false);
    }
    for (std::size_t i = 0; i < now.items.size(); ++i) {
        differences[now.items[i].name].now =
            as_listed(now.items[i].value, now.tied_counts.at(i) > 0);
    }
    server::v1::Transaction transaction;
    const plan::Request request{.action = plan::Revert(), .restores_ttls = false};
    for (const auto& [name, each] : differences) {
        if (plan::is_same(each.now, each.wanted) ||
            plan::restore_omission(request, name, each.now, each.wanted)) {
            continue;
        }
        if (each.wanted) {
            auto& put = *transaction.add_operations()->mutable_put();
            put.set_name(name);
            put.set_value(std::string(*each.wanted->bytes));
            if (each.now) {
                put.set_prev_index(each.now->index);
            } else {
                put.set_create(true);
            }
        } else if (each.now) {
            auto& removal = *transaction.add_operations()->mutable_delete_();
            removal.set_name(name);
            removal.set_prev_index(each.now->index);
        }
    }
    if (transaction.operations().empty()) {
        return check_revert(moment, listed, listed);
    }
    commit(transaction, [this, moment, listed](const server::Asked<server::Write>& done) {
        if (done.failure == server::Failure::none && done.answer.output.status == fsm::Status::ok) {
            check_revert(moment, listed, done.served.index);
            world_.trace.sometimes("folder reverted");
        }
    });
}

void HistoryClient::check_revert(raft::Index moment, raft::Index listed,
                                 raft::Index committed) const {
    const Reference& all = reference();
    for (std::uint64_t number = 0; number < own_names; ++number) {
        const std::string name = own_name(number);
        const fsm::Value* const then = all.value_at(name, moment);
        const fsm::Value* const before = all.value_at(name, listed);
        const fsm::Value* const after = all.value_at(name, committed);
        const auto is_tied = [&](const std::string& other) {
            return all.value_at(other, listed)->lease.or_empty() == name;
        };
        const bool is_lease = std::ranges::any_of(all.names_at("", listed), is_tied);
        if (is_temporary(then) || is_temporary(before) || is_lease) {
            require(after == nullptr || after == before || after->index < committed, "a revert at ",
                    committed, " wrote ", name, ", which it must leave out");
            world_.trace.sometimes("revert left a value out");
        } else if (after == before || !has_same_bytes(before, then)) {
            // A name that was equal has no condition, so another write may have come in between.
            require(has_same_bytes(after, then) && !is_temporary(after), "after a revert at ",
                    committed, ", ", name, " isn't what it was at ", moment);
        }
    }
}

}  // namespace cairn::sim
