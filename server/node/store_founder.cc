#include "server/node/store_founder.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "raft/core/quorum.h"
#include "server/node/store_members.h"

namespace cairn::server {

namespace {

using StoreRefusal = StoreOutcome::Refusal;

constexpr std::size_t foundings_max = 256;
// The founder waits this long for the members beyond a majority, whose clients would get errors.
constexpr std::int64_t straggler_wait_ns = ns_per_s;
constexpr std::int64_t founder_silence_ns_max = 10 * ns_per_s;

std::vector<fsm::TokenId> ids_without_sessions(const fsm::TokenTable& tokens) {
    std::vector<fsm::TokenId> ids;
    for (const fsm::Token* const token : tokens.tokens()) {
        if (token->kind == fsm::Token::Kind::token) {
            ids.push_back(token->id);
        }
    }
    return ids;
}

}  // namespace

void StoreFounder::submit(AskedPointer<CreateStore> asked, std::int64_t now_ns) {
    const auto is_restore = [](const Shared& each) {
        return each->asked && each->asked->query.upload != 0;
    };
    const std::uint64_t upload = asked->query.upload;
    if (foundings_.size() >= foundings_max ||
        (upload != 0 && std::ranges::any_of(foundings_, is_restore))) {
        return answer(asked, Failure::overloaded);
    }
    Founding& founding = *foundings_.emplace_back(std::make_shared<Founding>());
    founding.asked = std::move(asked);
    if (upload != 0) {
        founding.asked->deadline_ns = now_ns + restore_ns_max;
        founding.upload_path = uploads_.take(upload).value_or("");
        if (founding.upload_path.empty()) {
            end(founding, missing_upload());
        }
    }
}

void StoreFounder::turn(std::int64_t now_ns) {
    now_ns_ = now_ns;
    for (const Shared& founding : foundings_) {
        if (founding->asked && !founding->is_waiting) {
            advance(founding);
        }
    }
    foundings_.remove_if([](const Shared& founding) { return !founding->asked; });
}

void StoreFounder::advance(const Shared& founding) {
    if (now_ns_ >= founding->asked->deadline_ns) {
        return end(*founding, {}, Failure::timeout);
    }
    HostedStore* const store = stores_.find(founding->entry.id);
    if (founding->step >= Step::plan && store == nullptr &&
        stores_.catalog_index() >= founding->entry.id) {
        return end(*founding, {StoreRefusal::changed,
                               "The cluster has lost contact with this node, and given the new "
                               "store up; try again."});
    }
    // The store won't have this node as a member, and the removal waits for the store.
    if (stores_.catalog().leaving_member() == stores_.default_store().core().id()) {
        return end(*founding,
                   {StoreRefusal::not_voter, "This node is being removed; use another node."});
    }
    switch (founding->step) {
        case Step::check:
            return confirm(founding, &StoreFounder::check);
        case Step::load:
            return load(founding);
        case Step::enter:
            return enter(founding);
        case Step::plan:
            if (store != nullptr && store->has_snapshots()) {
                plan(*founding);
            }
            return;
        case Step::write:
            return run(
                founding, store->runner(),
                [first = founding->first, plan = founding->plan](raft::SnapshotStore& snapshots) {
                    return first->write(plan, snapshots.writer());
                },
                Step::elect);
        case Step::elect:
            return elect(*founding, *store);
        case Step::publish:
            return founding->entry.replaces != 0 ? confirm(founding, &StoreFounder::publish)
                                                 : publish(founding);
    }
}

// ---- waiting

void StoreFounder::confirm(const Shared& founding, void (StoreFounder::*next)(const Shared&)) {
    const CreateStore& query = founding->asked->query;
    if (!query.replaces && query.upload == 0 && stores_.catalog().find(query.name) == nullptr) {
        return (this->*next)(founding);  // the state machine checks all that matters
    }
    founding->is_waiting = true;
    catalog_.confirm(founding->asked->deadline_ns, [this, founding, next](Failure failure,
                                                                          const auto& unconfirmed) {
        founding->is_waiting = false;
        if (!founding->asked) {
            return;
        }
        const fsm::StoreEntry* const replaced = stores_.catalog().find(founding->asked->query.name);
        if (failure == Failure::none && replaced != nullptr && unconfirmed.contains(replaced->id)) {
            failure = Failure::no_leader;
        }
        failure == Failure::none ? (this->*next)(founding) : end(*founding, {}, failure);
    });
}

// If the queue is full, the next turn tries again.
void StoreFounder::run(const Shared& founding, SnapshotRunner& runner,
                       std::function<bool(raft::SnapshotStore&)> step, Step next) {
    const auto has_more = std::make_shared<bool>();
    const auto on_done = [this, founding, has_more, next] {
        founding->is_waiting = false;
        founding->step = *has_more ? founding->step : next;
        node_.request_turn();
        if (!founding->asked) {
            return;
        }
        if (const std::optional<StoreOutcome> refusal = founding->first->refusal()) {
            end(*founding, *refusal);
        } else if (const boost::system::error_code error = founding->first->error()) {
            founding->asked->error = "The store can't be written: " + error.message() + ".";
            end(*founding, {},
                raft::is_disk_full(error) ? Failure::disk_full : Failure::disk_error);
        }
    };
    founding->is_waiting =
        runner.run([has_more, step = std::move(step)](
                       raft::SnapshotStore& snapshots) { *has_more = step(snapshots); },
                   on_done);
}

void StoreFounder::change(const Shared& founding, const v1::StoreCommand& command,
                          std::function<void(fsm::Index)> next) {
    founding->is_waiting = true;
    const auto on_changed = [this, founding, next = std::move(next)](const Asked<Write>& write) {
        founding->is_waiting = false;
        if (!founding->asked) {
            return;
        }
        if (write.failure != Failure::none) {
            // An entry in the catalog is no store until it is published.
            const bool is_open =
                write.failure == Failure::interrupted || write.failure == Failure::unknown;
            founding->asked->error = write.error;
            return end(
                *founding, {},
                is_open && founding->step != Step::publish ? Failure::dropped : write.failure);
        }
        const std::optional<StoreOutcome> refusal =
            refusal_of(write.answer.output, founding->entry.name);
        refusal ? end(*founding, *refusal) : next(write.served.index);
    };
    catalog_.change(command, founding->asked->query.sender, founding->asked->deadline_ns,
                    on_changed);
}

// ---- the steps

void StoreFounder::check(const Shared& founding) {
    const CreateStore& query = founding->asked->query;
    const raft::Core& cluster = stores_.default_store().core();
    const fsm::StoreEntry* const existing = stores_.catalog().find(query.name);
    if (existing != nullptr && !query.replaces) {
        return end(*founding, existing_store(query.name));
    }
    if (!cluster.configuration().may_campaign(cluster.id())) {
        return end(*founding,
                   {StoreRefusal::not_voter, "Only a voter can create a store; use another node."});
    }
    if (existing == nullptr && stores_.catalog().stores().size() >= options_.stores_max) {
        return end(*founding, {StoreRefusal::too_many,
                               fmt::format("This cluster can have at most {} stores: one for each "
                                           "4 MiB of a node's memory, up to {}.",
                                           options_.stores_max, fsm::stores_max)});
    }
    founding->entry = {
        .name = query.name,
        .max_bytes = query.max_bytes.value_or(existing != nullptr ? existing->max_bytes : 0),
        .founder = cluster.id(),
        .founding_id = random_.next() | 1U,
        .replaces = existing != nullptr ? existing->id : 0};
    founding->step = query.upload != 0 ? Step::load : Step::enter;
    node_.request_turn();
}

void StoreFounder::load(const Shared& founding) {
    const std::uint64_t limit = stores_.default_store().state_machine().limits().data_bytes_max;
    const std::uint64_t quota = founding->entry.max_bytes;
    const std::uint64_t bytes_max =
        std::min(limit - std::min(limit, state_.used.data_bytes), quota == 0 ? limit : quota);
    const auto step = [first = founding->first, &files = options_.disk.directory->files(),
                       path = founding->upload_path,
                       bytes_max](raft::SnapshotStore& /*of_default*/) {
        return first->load(files, path, bytes_max);
    };
    run(founding, node_.runner, step, Step::enter);
}

void StoreFounder::enter(const Shared& founding) {
    const fsm::StoreEntry& entry = founding->entry;
    if (founding->asked->query.keeps_tokens) {
        if (const auto refusal =
                refusal_of_tokens(*founding->first->state().tokens(), entry.replaces)) {
            return end(*founding, *refusal);
        }
    }
    v1::StoreCommand command;
    v1::Store& store = *command.mutable_create();
    store.set_name(entry.name);
    store.set_max_bytes(entry.max_bytes);
    store.set_founder(entry.founder);
    store.set_founding_id(entry.founding_id);
    store.set_replaces(entry.replaces);
    change(founding, command, [this, founding](fsm::Index index) {
        founding->entry.id = index;
        founding->step = Step::plan;
        node_.request_turn();
    });
}

// A token or certificate must lead to one store.
std::optional<StoreOutcome> StoreFounder::refusal_of_tokens(const fsm::TokenTable& tokens,
                                                            fsm::StoreId replaced) const {
    if (!tokens.empty() && stores_.default_store().state_machine().tokens()->empty()) {
        return StoreOutcome{StoreRefusal::changed,
                            "The backup's tokens can't be kept, because this cluster has none; "
                            "create a token for an administrator first."};
    }
    const std::vector<const fsm::Token*> kept = tokens.tokens();
    bool is_taken = false;
    stores_.for_each([&](const Replica& replica) {
        const fsm::TokenTable& others = *replica.state_machine().tokens();
        is_taken =
            is_taken ||
            (replica.id() != replaced && std::ranges::any_of(kept, [&](const fsm::Token* token) {
                 return others.find(token->id) != nullptr ||
                        others.find_by_certificate(token->certificate) != nullptr;
             }));
    });
    return is_taken ? std::optional(StoreOutcome{
                          StoreRefusal::changed,
                          "The backup's tokens can't be kept, because another store has some of "
                          "them; delete that store, or restore without the tokens."})
                    : std::nullopt;
}

void StoreFounder::plan(Founding& founding) {
    const Replica& catalog = stores_.default_store();
    const raft::Configuration& cluster = catalog.core().committed_configuration();
    raft::Configuration first =
        first_store_configuration(cluster, stores_.catalog().leaving_member());
    // Voters of a store need their data directories, which a new cluster notes in a moment.
    const auto has_disk = [&first](raft::NodeId id) { return first.detail(id)->disk_id != 0; };
    const raft::NodeId self = catalog.core().id();
    if (cluster.is_joint() || !first.is_voter(self) || !has_disk(self) ||
        !raft::has_quorum(first, has_disk)) {
        return;
    }
    first.founding_id = founding.entry.founding_id;
    FirstState::Plan& plan = founding.plan;
    plan.meta = {.cluster_id = options_.cluster_id,
                 .group = founding.entry.id,
                 .configuration = std::move(first)};
    plan.limits = catalog.state_machine().limits();
    plan.limits.data_bytes_max =
        std::min(plan.limits.data_bytes_max,
                 founding.entry.max_bytes == 0 ? fsm::Limits::none : founding.entry.max_bytes);
    plan.is_name_used = stores_.catalog().was_name_used(founding.entry.name);
    if (!founding.asked->query.keeps_tokens) {
        const Replica* const replaced = stores_.replica_of(founding.entry.replaces);
        plan.tokens = replaced != nullptr ? replaced->state_machine().tokens()
                                          : std::make_shared<const fsm::TokenTable>();
        plan.tokens_time_ns = replaced != nullptr ? replaced->state_machine().time_ns() : 0;
    }
    founding.step = Step::write;
    node_.request_turn();
}

void StoreFounder::elect(Founding& founding, HostedStore& store) {
    if (store.replica() == nullptr) {
        const raft::SnapshotMeta& meta = founding.first->meta();
        stores_.start(store,
                      {.base = {meta.last_included_index, meta.last_included_term,
                                meta.last_included_stamp_ns},
                       .configuration = meta.configuration,
                       .hard_state = {meta.last_included_term, 0},
                       .entries = {},
                       .is_base_inherited = meta.configuration.inherited_index != 0},
                      std::move(founding.first->state()));
        store.replica()->node().campaign_now();
    }
    const raft::Core& core = store.replica()->core();
    const bool has_committed = core.log().position_at(core.handed_out_commit()).term >
                               founding.first->meta().last_included_term;
    if (!has_committed || !store.replica()->visible_tokens()) {
        return;
    }
    founding.committed_ns = founding.committed_ns == 0 ? now_ns_ : founding.committed_ns;
    const bool has_straggler =
        std::ranges::any_of(core.progress(), [&](const raft::Progress& member) {
            return member.match_index <= core.log().base().index &&
                   member.silent_ticks < core.options().election_timeout_ticks &&
                   store.replica()->node().last_heard_ns(member.id) != 0;
        });
    if (!has_straggler || now_ns_ - founding.committed_ns > straggler_wait_ns) {
        founding.step = Step::publish;
        node_.request_turn();
    }
}

void StoreFounder::publish(const Shared& founding) {
    const fsm::StoreEntry& entry = founding->entry;
    const Replica* const replaced = stores_.replica_of(entry.replaces);
    if (replaced != nullptr && founding->plan.tokens &&
        ids_without_sessions(*founding->plan.tokens) !=
            ids_without_sessions(*replaced->state_machine().tokens())) {
        return end(*founding, {StoreRefusal::changed,
                               "The store's tokens have changed during the restore; nothing was "
                               "replaced, try again."});
    }
    // A removal that began while the catalog was empty doesn't wait for this store, which could
    // lose its majority.
    const raft::Configuration& cluster = stores_.default_store().core().configuration();
    const auto stays = [&](raft::NodeId id) { return std::ranges::count(cluster.voters, id) > 0; };
    if (!raft::has_quorum(stores_.replica_of(entry.id)->core().configuration(), stays)) {
        return end(*founding, {StoreRefusal::changed,
                               "The cluster's members have changed meanwhile; try again."});
    }
    v1::StoreCommand command;
    command.set_publish(entry.id);
    change(founding, command, [this, founding](fsm::Index index) {
        spdlog::info("store {}: {}", founding->entry.name,
                     founding->upload_path.empty() ? "created" : "restored");
        founding->asked->served.index = index;
        end(*founding, {.store = status_of(stores_, founding->entry),
                        .is_replaced = founding->entry.replaces != 0});
    });
}

void StoreFounder::end(Founding& founding, StoreOutcome outcome, Failure failure) {
    if (!founding.upload_path.empty()) {
        uploads_.remove(founding.upload_path);
    }
    // Freeing a large state takes long. If the queue is full, this thread does it.
    node_.runner.run(
        [first = std::move(founding.first)](raft::SnapshotStore& /*of_default*/) { *first = {}; },
        [] {});
    founding.asked->answer = std::move(outcome);
    answer(founding.asked, failure);
}

// ---- what is left of other foundings

void StoreFounder::tick(std::int64_t now_ns) {
    now_ns_ = now_ns;
    leads_since_ns_ = stores_.default_store().leads()
                          ? std::optional(leads_since_ns_.value_or(now_ns))
                          : std::nullopt;
    for (const Shared& founding : foundings_) {
        // The others may not have opened the store at the last attempt.
        if (Replica* const replica = stores_.replica_of(founding->entry.id)) {
            replica->node().campaign_now();
        }
    }
    const auto& all = stores_.catalog().stores();
    const auto found =
        std::ranges::find_if(all, [this](const auto& each) { return is_abandoned(each.second); });
    if (found != all.end() && !std::exchange(is_abandoning_, true)) {
        v1::StoreCommand command;
        command.set_abandon(found->first);
        catalog_.change(command, 0, now_ns + 5 * ns_per_s,
                        [this](const Asked<Write>& /*write*/) { is_abandoning_ = false; });
    }
}

bool StoreFounder::is_abandoned(const fsm::StoreEntry& entry) const {
    if (entry.is_published()) {
        return false;
    }
    const Replica& catalog = stores_.default_store();
    if (entry.founder == catalog.core().id()) {
        return catalog.core().leader_id() != 0 &&
               std::ranges::none_of(foundings_, [&](const Shared& each) {
                   return each->entry.founding_id == entry.founding_id;
               });
    }
    const std::int64_t heard_ns = catalog.node().last_heard_ns(entry.founder);
    return leads_since_ns_ &&
           now_ns_ - std::max(*leads_since_ns_, heard_ns) > founder_silence_ns_max;
}

void StoreFounder::stop() {
    for (const Shared& founding : std::exchange(foundings_, {})) {
        if (founding->asked) {
            end(*founding, {}, Failure::draining);
        }
    }
}

}  // namespace cairn::server
