#include "server/node/catalog/store_creator.h"

#include <algorithm>
#include <array>

#include <spdlog/spdlog.h>

#include "raft/core/invariant.h"
#include "raft/core/quorum.h"
#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/node/members/store_members.h"
#include "server/store/write/clock_keeper.h"

namespace cairn::server {

namespace {

using StoreRefusal = StoreOutcome::Refusal;

constexpr std::size_t creations_max = 256;

std::vector<std::string> certificate_names_of(const fsm::TokenTable& tokens) {
    std::vector<std::string> names;
    tokens.for_each_certificate([&names](const auto& each) { names.push_back(each.first); });
    return names;
}

StoreOutcome name_of_user_refusal(const std::string& name) {
    return {StoreRefusal::changed,
            "The backup's tokens can't be kept, because one is for the certificate " +
                in_quotes(name) +
                ", which stands for a user of this cluster. Restore without the tokens, or take "
                "the name from the user with cairn certificate reserve."};
}

}  // namespace

Procedure<bool> StoreCreator::create(Creation& creation) {
    const std::array steps{
        &StoreCreator::check_request,
        // A restore may take all the memory that the stores leave, so one runs at a time.
        &StoreCreator::wait_for_turn,
        // It comes before any change, because most restores that fail do so here.
        &StoreCreator::load_backup,
        // All members open the store, without a state. Clients don't see it.
        &StoreCreator::enter_in_catalog,
        // It takes the tokens and the suspension of the store that it replaces, if any.
        &StoreCreator::choose_access,
        // The snapshot names the members. Only this node has it, so only it can be elected.
        &StoreCreator::write_first_snapshot,
        // The others get the snapshot like any new member.
        &StoreCreator::reach_majority,
        // From here on, no other store can get the backup's tokens.
        &StoreCreator::reserve_tokens,
        // From here on, the old store takes no write, and so revokes no token.
        &StoreCreator::freeze_replaced,
        // One entry shows the new store to clients, and deletes the old one.
        &StoreCreator::publish,
    };
    for (const auto step : steps) {
        if (!co_await (this->*step)(creation)) {
            co_return false;
        }
    }
    co_return true;
}

Procedure<bool> StoreCreator::run(Asked<CreateStore>& asked) {
    const CreateStore& query = asked.query;
    if (query.name.empty() || creations_.size() >= creations_max) {
        uploads_.discard(query.upload);
        asked.failure = query.name.empty() ? Failure::none : Failure::overloaded;
        co_return false;
    }
    const auto creation = creations_.insert(
        creations_.end(), {{asked, asked.answer, query.name, query.sender}, query});
    if (query.upload != 0) {
        asked.deadline_ns = node_.procedures.now_ns() + restore_ns_max;
        creation->upload = uploads_.take(query.upload);
    }
    Procedure<bool> work =
        query.dry_run_bytes ? dry_run(*creation, *query.dry_run_bytes) : create(*creation);
    const bool is_created = co_await work;
    if (!creation->upload.path.empty()) {
        uploads_.remove(creation->upload.path);
    }
    // Freeing a large state takes long. If the queue is full, this thread does it.
    node_.runner.run([first = std::move(creation->first)] { *first = {}; }, [] {});
    creations_.erase(creation);
    co_return is_created;
}

Procedure<bool> StoreCreator::dry_run(Creation& creation, std::uint64_t data_bytes) {
    if (!co_await check_request(creation)) {
        co_return false;
    }
    if (const std::uint64_t bytes_max = data_bytes_max(creation); data_bytes > bytes_max) {
        co_return creation.refuse(
            {StoreRefusal::no_room,
             fmt::format("The store needs {}, but only {} is free. Delete values, or raise the "
                         "memory or --max-data-bytes of every voter.",
                         byte_size_text(data_bytes), byte_size_text(bytes_max))});
    }
    creation.outcome = {.store = {.name = creation.name}, .is_dry_run = true};
    co_return fits_disks(creation, 2 * data_bytes);
}

// ---- the steps

Procedure<bool> StoreCreator::check_request(Creation& creation) {
    const CreateStore& query = creation.query;
    if (query.upload != 0 && creation.upload.path.empty()) {
        co_return creation.refuse(missing_upload());
    }
    if (!creation.check(co_await node_.catalog.read_barrier(ClusterMetadata::group(),
                                                            creation.request.deadline_ns))) {
        co_return false;
    }
    const fsm::Catalog& catalog = *node_.metadata.catalog();
    const fsm::StoreEntry* const existing = catalog.find(query.name);
    if (existing != nullptr && !query.replaces) {
        co_return creation.refuse(existing_store(query.name));
    }
    if (!node_.metadata.core().configuration().may_campaign(node_.metadata.self())) {
        co_return creation.refuse(
            {StoreRefusal::not_voter, "Only a voter can create a store; use another node."});
    }
    if (existing == nullptr && catalog.stores().size() >= node_.options.stores_max) {
        co_return creation.refuse(
            {StoreRefusal::too_many, fmt::format("This cluster can have at most {} stores: one for "
                                                 "each 4 MiB of a node's memory, up to {}.",
                                                 node_.options.stores_max, fsm::stores_max)});
    }
    creation.entry = {
        .name = query.name,
        .max_bytes = query.max_bytes.value_or(existing != nullptr ? existing->max_bytes : 0),
        .founder = node_.metadata.self(),
        .founding_id = random_.next() | 1U,
        .replaces = existing != nullptr ? existing->id : 0};
    co_return may_go_on(creation);
}

Procedure<bool> StoreCreator::wait_for_turn(Creation& creation) {
    if (creation.upload.path.empty() || restores_.try_acquire(creation.turn)) {
        co_return true;
    }
    const Request& request = creation.request;
    const bool is_in_time = co_await node_.procedures.until(
        [&] { return request.is_abandoned || restores_.try_acquire(creation.turn); },
        request.deadline_ns);
    if (!is_in_time || request.is_abandoned) {
        co_return creation.check(Failure::overloaded);
    }
    co_return co_await check_request(creation);  // the earlier ones have changed the catalog
}

Procedure<bool> StoreCreator::load_backup(Creation& creation) {
    if (creation.upload.path.empty()) {
        co_return true;
    }
    const std::uint64_t bytes_max = data_bytes_max(creation);
    const auto load = [&files = node_.options.disk.directory->files(), path = creation.upload.path,
                       bytes_max](FirstState& first) { return first.load(files, path, bytes_max); };
    if (!co_await run_steps(creation, load)) {
        co_return false;
    }
    co_return fits_disks(creation, creation.upload.bytes + creation.first->state().usage().bytes) &&
        (!creation.query.keeps_tokens || may_keep(creation, *creation.first->state().tokens()));
}

Procedure<bool> StoreCreator::enter_in_catalog(Creation& creation) {
    fsm::StoreEntry& entry = creation.entry;
    v1::StoreCommand command;
    v1::Store& store = *command.mutable_create();
    store.set_name(entry.name);
    store.set_max_bytes(entry.max_bytes);
    store.set_founder(entry.founder);
    store.set_founding_id(entry.founding_id);
    store.set_replaces(entry.replaces);
    command.set_stores_max(node_.options.stores_max);
    if (!co_await node_.catalog.commit(creation, command)) {
        co_return creation.fail_without_effect();
    }
    entry.id = creation.request.served.index;
    co_return co_await wait(creation, [&] {
        const HostedStore* const opened = node_.stores.find(entry.id);
        return opened != nullptr && opened->snapshots();
    });
}

Procedure<bool> StoreCreator::choose_access(Creation& creation) {
    const fsm::StoreId replaced = creation.entry.replaces;
    creation.plan.tokens =
        creation.query.keeps_tokens ? nullptr : std::make_shared<const fsm::TokenTable>();
    if (creation.query.move) {
        creation.plan.suspension = {true, *creation.query.move};
        // The source's log time has advanced since its last entry, and that must not extend the
        // tokens' lifetimes.
        creation.plan.tokens_time_ns = node_.clock.utc_ns() + ClockKeeper::utc_tolerance_ns -
                                       creation.first->state().utc_offset_ns();
        creation.tokens_steady_ns = node_.clock.steady_ns();
    }
    if (replaced == 0) {
        co_return true;
    }
    const Failure failure =
        co_await node_.catalog.read_barrier(replaced, creation.request.deadline_ns);
    if (node_.metadata.was_deleted(replaced)) {
        co_return creation.refuse(refusal_of(fsm::Status::not_found, creation.name));
    }
    creation.replaces_lost = failure != Failure::none && node_.health.is_lost(replaced);
    if (failure != Failure::none) {
        creation.plan.suspension.reset();  // only the backup can still say whether it was moved
        co_return creation.replaces_lost || creation.check(failure);
    }
    const Replica& replica = *node_.stores.replica_of(replaced);
    const fsm::StateSummary& state = replica.summary();
    if (creation.plan.tokens) {
        creation.plan.tokens = state.tokens();
        creation.plan.tokens_time_ns = replica.node().log_time_ns(node_.clock.steady_ns());
    }
    creation.replaced_suspension = state.freeze().suspension;
    // A move that is under way has copied other data.
    creation.plan.suspension.emplace(creation.replaced_suspension).move.id = 0;
    co_return true;
}

Procedure<bool> StoreCreator::write_first_snapshot(Creation& creation) {
    if (!co_await wait(creation, [this] { return first_configuration().has_value(); })) {
        co_return false;
    }
    if (creation.first->state().version() > node_.metadata.version()) {
        co_return creation.check(Failure::unsupported,
                                 "The backup has a later cluster version than this cluster. "
                                 "Upgrade all members, and run cairn upgrade finish.");
    }
    FirstState::Plan& plan = creation.plan;
    plan.meta = {.cluster_id = node_.options.cluster_id,
                 .group = creation.entry.id,
                 .configuration = *first_configuration()};
    plan.meta.configuration.founding_id = creation.entry.founding_id;
    plan.limits = node_.metadata.limits_of(creation.entry);
    plan.version = node_.metadata.version();
    plan.name = creation.name;
    plan.is_name_used = node_.metadata.catalog()->was_name_used(creation.name);
    const auto write = [plan, snapshots = node_.stores.find(creation.entry.id)->snapshots()](
                           FirstState& first) { return first.write(plan, snapshots->writer()); };
    co_return co_await run_steps(creation, write);
}

Procedure<bool> StoreCreator::reach_majority(Creation& creation) {
    HostedStore& store = *node_.stores.find(creation.entry.id);
    const raft::SnapshotMeta& meta = creation.first->meta();
    node_.stores.start(
        store,
        {.base = {meta.last_included_index, meta.last_included_term, meta.last_included_stamp_ns},
         .configuration = meta.configuration,
         .hard_state = {meta.last_included_term, 0},
         .entries = {},
         .is_base_inherited = meta.configuration.inherited_index != 0},
        std::move(creation.first->state()));
    raft::Node& node = store.replica()->node();
    const raft::Core& core = node.core();
    if (creation.query.move) {
        node.set_log_time(meta.last_included_stamp_ns, creation.tokens_steady_ns);
    }
    node.campaign_now();
    const auto has_committed = [&] {
        return core.log().position_at(core.handed_out_commit()).term > meta.last_included_term;
    };
    if (!co_await wait(creation, has_committed)) {
        co_return false;
    }
    // The clients of the other members would get errors, so those get a moment, too.
    const std::int64_t until_ns = node_.procedures.now_ns() + ns_per_s;
    const auto is_behind = [&](const raft::Progress& member) {
        return member.match_index <= core.log().base().index &&
               node_.health.is_known_to(member.id, creation.entry.id);
    };
    const auto has_waited = [&] {
        return std::ranges::none_of(core.progress(), is_behind) ||
               node_.procedures.now_ns() > until_ns;
    };
    if (!co_await wait(creation, has_waited)) {
        co_return false;
    }
    for (const raft::Progress& member : core.progress()) {
        if (is_behind(member)) {
            spdlog::info("store {}: no longer waiting for node {}, which is still opening it",
                         creation.name, member.id);
        }
    }
    co_return true;
}

Procedure<bool> StoreCreator::reserve_tokens(Creation& creation) {
    const fsm::SharedTokens tokens = node_.stores.replica_of(creation.entry.id)->summary().tokens();
    // The reservation keeps all others waiting, so it doesn't get the time of a restore.
    const std::int64_t deadline_ns = node_.procedures.now_ns() + 15 * ns_per_s;
    if (!creation.query.keeps_tokens || !tokens->requires_credentials()) {
        co_return true;
    }
    if (!co_await node_.catalog.reserve(creation, {creation.entry.id, {}}, deadline_ns)) {
        co_return false;
    }
    const bool is_confirmed = co_await node_.catalog.confirm_tokens(creation, deadline_ns);
    if (!is_confirmed || !may_keep(creation, *tokens)) {
        co_return false;
    }
    std::optional<std::string> user;
    const bool is_claimed =
        co_await node_.catalog.claim(creation, certificate_names_of(*tokens), user, deadline_ns);
    co_return user ? creation.refuse(name_of_user_refusal(*user)) : is_claimed;
}

Procedure<bool> StoreCreator::freeze_replaced(Creation& creation) {
    const fsm::StoreId replaced = creation.entry.replaces;
    if (replaced == 0 || (creation.replaces_lost && node_.health.is_lost(replaced))) {
        co_return true;
    }
    v1::FreezeCommand freeze;
    freeze.set_freeze(creation.entry.id);
    creation.replaced_suspension.encode(*freeze.mutable_expected_suspension());
    if (creation.plan.tokens) {
        freeze.set_tokens_digest(fsm::digest_of_tokens(*creation.plan.tokens));
    }
    const bool is_frozen =
        co_await node_.catalog.freeze(creation, replaced, freeze, creation.request.deadline_ns);
    co_return is_frozen || creation.fail_without_effect();
}

Procedure<bool> StoreCreator::publish(Creation& creation) {
    const fsm::StoreEntry& entry = creation.entry;
    if (!may_go_on(creation)) {
        co_return false;
    }
    // A removal that began while the catalog was empty doesn't wait for this store, which could
    // lose its majority.
    const auto stays = [this](raft::NodeId id) {
        return std::ranges::count(node_.metadata.core().configuration().voters, id) > 0;
    };
    if (!raft::has_quorum(node_.stores.replica_of(entry.id)->core().configuration(), stays)) {
        co_return creation.refuse(
            {StoreRefusal::changed, "The cluster's members have changed meanwhile; try again."});
    }
    const Replica& replica = *node_.stores.replica_of(entry.id);
    RAFT_ASSERT(replica.core().commit_index() > creation.first->meta().last_included_index);
    RAFT_ASSERT(!creation.query.move || replica.summary().is_suspended());
    v1::StoreCommand command;
    command.set_publish(entry.id);
    command.set_keeps_max_bytes(!creation.query.max_bytes);
    if (!co_await node_.catalog.commit(creation, command)) {
        co_return false;
    }
    spdlog::info("store {}: {}", entry.name, creation.upload.path.empty() ? "created" : "restored");
    const fsm::StoreEntry* const published = node_.metadata.find(entry.id);
    creation.outcome = {.store = node_.health.status_of(published != nullptr ? *published : entry),
                        .is_replaced = entry.replaces != 0,
                        .has_lost_tokens = creation.replaces_lost && !creation.query.keeps_tokens &&
                                           creation.sender != 0};
    co_return true;
}

// ---- what the steps share

bool StoreCreator::may_go_on(Creation& creation) const {
    if (creation.entry.id != 0 && node_.metadata.was_deleted(creation.entry.id)) {
        return creation.refuse({StoreRefusal::changed,
                                "The cluster has lost contact with this node, and given the new "
                                "store up; try again."});
    }
    // The store won't have this node as a member, and the removal waits for the store.
    if (node_.metadata.catalog()->leaving_member() == node_.metadata.self()) {
        return creation.refuse(
            {StoreRefusal::not_voter, "This node is being removed; use another node."});
    }
    return node_.procedures.now_ns() < creation.request.deadline_ns ||
           creation.check(Failure::timeout);
}

Procedure<bool> StoreCreator::wait(Creation& creation, std::function<bool()> condition) {
    co_await node_.procedures.until([&] { return !may_go_on(creation) || condition(); });
    co_return may_go_on(creation);
}

Procedure<bool> StoreCreator::run_steps(Creation& creation, std::function<bool(FirstState&)> step) {
    const std::shared_ptr<FirstState> first = creation.first;
    for (const auto has_more = std::make_shared<bool>(true); *has_more;) {
        co_await node_.procedures.offload(
            node_.runner, [=] { *has_more = step(*first); }, creation.request.deadline_ns);
        if (!may_go_on(creation)) {
            co_return false;
        }
    }
    if (const boost::system::error_code error = first->error()) {
        co_return creation.check(
            raft::is_disk_full(error) ? Failure::disk_full : Failure::disk_error,
            "The store can't be written: " + error.message() + ".");
    }
    co_return !first->refusal() || creation.refuse(*first->refusal());
}

std::uint64_t StoreCreator::data_bytes_max(const Creation& creation) const {
    const std::uint64_t limit = node_.metadata.limits().data_bytes_max;
    // A store that is above its quota can move, too.
    return std::min(
        limit - std::min(limit, node_.state.used.data_bytes),
        creation.query.move ? limit : node_.metadata.limits_of(creation.entry).data_bytes_max);
}

// Each member needs space for the first snapshot, and keeps a reserve for the next one.
bool StoreCreator::fits_disks(Creation& creation, std::uint64_t needed_bytes) const {
    for (const raft::NodeId member : node_.metadata.core().configuration().members()) {
        const LinkProbe::Link* const link = links_.link(member);
        const bool is_heard = link != nullptr && LinkProbe::hears(*link, node_.procedures.now_ns());
        const std::optional<std::uint64_t> spare_bytes = member == node_.metadata.self()
                                                             ? space_.spare_bytes()
                                                         : is_heard ? link->report.spare_disk_bytes
                                                                    : std::nullopt;
        if (spare_bytes && *spare_bytes < needed_bytes) {
            return creation.check(
                Failure::disk_full,
                fmt::format("The disk of node {} needs {} more free space, or the restore would "
                            "delete the history of other stores. "
                            "Nothing was changed. Free some space or enlarge the disk.",
                            member, byte_size_text(needed_bytes - *spare_bytes)));
        }
    }
    return true;
}

// A token or certificate must lead to one store.
bool StoreCreator::may_keep(Creation& creation, const fsm::TokenTable& tokens) const {
    if (tokens.requires_credentials() && node_.metadata.tokens().may_administrate(0)) {
        return creation.refuse(
            {StoreRefusal::changed,
             "The backup's tokens and users can't be kept, because this cluster is "
             "open; create a token for an administrator first."});
    }
    if (const auto user = node_.catalog.find_name_of_user(certificate_names_of(tokens))) {
        return creation.refuse(name_of_user_refusal(*user));
    }
    std::vector<const fsm::Token*> kept = tokens.tokens();
    std::erase_if(kept,
                  [](const fsm::Token* token) { return token->kind == fsm::Token::Kind::user; });
    const auto has_any = [&](const HostedStore* store) {
        const fsm::TokenTable& others = *store->replica()->summary().tokens();
        return store->visible && store->id() != creation.entry.replaces &&
               std::ranges::any_of(kept, [&](const fsm::Token* token) {
                   return others.find(token->id) != nullptr ||
                          others.find_by_certificate(token->certificate) != nullptr;
               });
    };
    return std::ranges::none_of(node_.stores.running(), has_any) ||
           creation.refuse({StoreRefusal::changed,
                            "The backup's tokens can't be kept, because another store has some of "
                            "them; delete that store, or restore without the tokens."});
}

// Returns nullopt while the members change, and until a new cluster has recorded their disks.
std::optional<raft::Configuration> StoreCreator::first_configuration() const {
    const raft::Configuration& cluster = node_.metadata.core().committed_configuration();
    raft::Configuration first =
        first_store_configuration(cluster, node_.metadata.catalog()->leaving_member());
    const auto has_disk = [&first](raft::NodeId id) { return first.detail(id)->disk_id != 0; };
    const raft::NodeId self = node_.metadata.self();
    const bool is_ready = !cluster.is_joint() && first.is_voter(self) && has_disk(self) &&
                          raft::has_quorum(first, has_disk);
    return is_ready ? std::optional(std::move(first)) : std::nullopt;
}

// ---- what is left of other creations

void StoreCreator::tick() {
    leads_since_ns_ = node_.metadata.core().is_leader()
                          ? std::optional(leads_since_ns_.value_or(node_.procedures.now_ns()))
                          : std::nullopt;
    for (const Creation& creation : creations_) {
        // The others may not have opened the store at the last attempt.
        if (Replica* const replica = node_.stores.replica_of(creation.entry.id)) {
            replica->node().campaign_now();
        }
    }
    if (std::exchange(published_catalog_, node_.metadata.catalog()) == published_catalog_) {
        return;
    }
    for (const auto& [id, entry] : node_.metadata.catalog()->stores()) {
        if (!entry.is_published()) {
            published_catalog_ = nullptr;
        }
        if (!entry.is_published() && is_abandoned(entry) && !std::exchange(is_abandoning_, true)) {
            node_.procedures.spawn(abandon(id));
        }
    }
}

bool StoreCreator::is_abandoned(const fsm::StoreEntry& entry) const {
    if (entry.founder == node_.metadata.self()) {
        return node_.metadata.core().leader_id() != 0 &&
               std::ranges::none_of(creations_, [&](const Creation& each) {
                   return each.entry.founding_id == entry.founding_id;
               });
    }
    // The clients of a frozen store are waiting.
    const Replica* const replaced = node_.stores.replica_of(entry.replaces);
    const bool has_frozen =
        replaced != nullptr && replaced->summary().freeze().successor == entry.id;
    const std::int64_t silence_ns_max =
        has_frozen ? 2 * node_.options.membership.hear_ns : 10 * ns_per_s;
    const std::int64_t heard_ns = node_.metadata.node().last_heard_ns(entry.founder);
    return leads_since_ns_ &&
           node_.procedures.now_ns() - std::max(*leads_since_ns_, heard_ns) > silence_ns_max;
}

// If this fails, the next tick() tries again.
Procedure<> StoreCreator::abandon(fsm::StoreId store) {
    v1::StoreCommand command;
    command.set_abandon(store);
    const AskedPointer<Write> done =
        co_await node_.catalog.write(command, 0, node_.procedures.now_ns() + 5 * ns_per_s);
    // A follower gets the result before the entry. If it repeated the command until then, it would
    // keep extending the log that it has to catch up with.
    if (done->failure == Failure::none) {
        co_await node_.procedures.until(
            [&] { return node_.metadata.index() >= done->served.index; });
    }
    is_abandoning_ = false;
}

}  // namespace cairn::server
