#include "tests/sim/store_operator.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/tools/restore.h"
#include "tests/sim/administrator.h"

namespace cairn::sim {

using StoreRefusal = server::StoreOutcome::Refusal;

StoreOperator::StoreOperator(Surroundings surroundings, Nodes& nodes)
    : world_(surroundings), nodes_(nodes), random_(world_.random.stream("store operator")) {}

void StoreOperator::start() {
    if (world_.swarm.store_names != 0) {
        act_later();
        suspend_and_resume();
    }
}

void StoreOperator::act_later() {
    const bool has_stores = !world_.observers.catalog().stores().empty();
    const std::int64_t delay_ns =
        random_.around(has_stores ? world_.swarm.stores_every_ns : 200 * ms);
    if (world_.queue.now_ns() + delay_ns < world_.swarm.faults_until_ns) {
        world_.queue.after(delay_ns, [this] {
            act();
            act_later();
        });
    }
}

template <class Query, class Then>
void StoreOperator::ask(raft::NodeId node, Query query, Then then, fsm::StoreId store) {
    const auto asked = make_asked(std::move(query), store);
    asked->on_done = [&answered = *asked, use = std::move(then)] {
        if (answered.failure == server::Failure::none) {
            use(answered);
        }
    };
    (void)nodes_.at(node)->submit(asked);
}

raft::NodeId StoreOperator::any_node() {
    return std::next(nodes_.begin(), random_.between(0, std::ssize(nodes_) - 1))->first;
}

std::string StoreOperator::any_name() {
    return "store-" + std::to_string(random_.between(1, world_.swarm.store_names));
}

std::uint64_t StoreOperator::any_quota() {
    return random_.chance(3000) ? random_.near(1000 + 2 * world_.swarm.value_bytes_max) : 0;
}

bool StoreOperator::was_catalog(raft::Index since,
                                const std::function<bool(const fsm::Catalog&)>& fits) const {
    for (raft::Index index = std::max<raft::Index>(since, 1); index <= reference().last_index();
         ++index) {
        if (fits(*reference().at(index).catalog)) {
            return true;
        }
    }
    return false;
}

void StoreOperator::act() {
    const std::string name = any_name();
    const std::uint64_t drawn = random_.below(100);
    if (random_.chance(world_.observers.catalog().find(name) == nullptr ? 8000 : 1000)) {
        create(any_node(), {.name = name}, 0);
    } else if (drawn < 35) {
        change({.name = name, .remove = true, .force = random_.chance(6000)});
    } else if (drawn < 50) {
        change({.name = name, .max_bytes = any_quota()});
    } else if (drawn < 70) {
        list();
    } else {
        back_up();
    }
}

void StoreOperator::create(raft::NodeId node, server::CreateStore query, raft::Index backup_index) {
    query.max_bytes = any_quota();
    query.sender = operator_token().id;
    const auto check = [this, backup_index, since = reference().last_index()](
                           const server::Asked<server::CreateStore>& done) {
        const std::string& name = done.query.name;
        const auto has_it = [&name](const fsm::Catalog& each) {
            return each.find(name) != nullptr;
        };
        require(done.answer.refusal != StoreRefusal::exists || was_catalog(since, has_it), name,
                " is said to exist");
        if (done.answer.refusal != StoreRefusal::none) {
            return;
        }
        const raft::Index index = done.served.index;
        const fsm::StoreEntry* const entry = reference().at(index).catalog->find(name);
        require(entry != nullptr && entry->id > since && entry->max_bytes == done.query.max_bytes &&
                    world_.observers.of(entry->id).reference().origin_index() == backup_index + 1,
                name, " wasn't created as requested at ", index);
        const bool is_replaced = has_it(*reference().at(index - 1).catalog);
        require(is_replaced == done.answer.is_replaced && (!is_replaced || done.query.replaces),
                name, " was replaced without notice at ", index);
        world_.trace.sometimes(is_replaced ? "store replaced from a backup" : "store created");
    };
    ask(node, std::move(query), check);
}

void StoreOperator::change(server::ChangeStore query) {
    query.sender = operator_token().id;
    const auto check = [this, since = reference().last_index()](
                           const server::Asked<server::ChangeStore>& done) {
        const std::string& name = done.query.name;
        const auto lacks_it = [&name](const fsm::Catalog& each) {
            return each.find(name) == nullptr;
        };
        require(done.answer.refusal != StoreRefusal::no_store || was_catalog(since, lacks_it), name,
                " is said not to exist");
        if (done.answer.refusal != StoreRefusal::none) {
            return;
        }
        const fsm::StoreEntry* const entry = reference().at(done.served.index).catalog->find(name);
        // The store's leader may have finished the deletion earlier, and the name is free since.
        require(done.query.remove
                    ? was_catalog(since, lacks_it) && (entry == nullptr || entry->id > since)
                    : entry != nullptr && entry->max_bytes == done.query.max_bytes,
                name, " wasn't changed as requested at ", done.served.index);
        if (done.query.remove && !done.query.force && since != 0) {
            check_was_frozen(done.served.index);
        }
        world_.trace.sometimes(done.query.remove ? "store deleted" : "store's quota changed");
    };
    ask(any_node(), std::move(query), check);
}

void StoreOperator::check_was_frozen(raft::Index index) const {
    server::v1::Command command;
    (void)command.ParseFromString(std::string(reference().at(index).entry.payload.view()));
    require(command.store().has_finish_deletion(), "entry ", index,
            " deletes a store without force, and without a freeze");
    world_.trace.sometimes("empty store deleted");
}

void StoreOperator::suspend_and_resume() {
    const bool has_faults = world_.queue.now_ns() < world_.swarm.faults_until_ns;
    const fsm::StoreEntry* const store = world_.observers.catalog().find(any_name());
    if (store != nullptr && store->is_published()) {
        const bool is_suspended = world_.observers.of(store->id).reference().is_suspended();
        if (is_suspended || (has_faults && random_.chance(2000))) {
            set_suspended(*store, !is_suspended);
        }
    }
    world_.queue.after(random_.around(200 * ms), [this] { suspend_and_resume(); });
}

void StoreOperator::set_suspended(const fsm::StoreEntry& store, bool suspends) {
    const Reference& log = world_.observers.of(store.id).reference();
    const auto check = [this, &log, suspends, id = store.id,
                        since = log.last_index()](const server::Asked<server::ChangeStore>& done) {
        if (done.answer.refusal != StoreRefusal::none ||
            world_.observers.catalog().find(id) == nullptr) {
            return;  // the request may have reached a later store with this name
        }
        for (raft::Index index = since; log.at(index).is_suspended != suspends; ++index) {
            require(index < log.last_index(), done.query.name, " wasn't ",
                    suspends ? "suspended" : "resumed", " as acknowledged");
        }
    };
    ask(any_node(),
        server::ChangeStore{
            .name = store.name, .sender = operator_token().id, .suspends = suspends},
        check);
}

void StoreOperator::list() {
    const auto check = [this, since = reference().last_index()](
                           const server::Asked<server::ListStores>& done) {
        const auto fits = [&done](const fsm::Catalog& catalog) {
            std::set<std::string> names{std::string(fsm::default_store_name)};
            for (const auto& [id, entry] : catalog.stores()) {
                if (entry.is_published()) {
                    names.insert(entry.name);
                }
            }
            return std::ranges::equal(names, done.answer, {}, {}, &server::StoreStatus::name);
        };
        require(was_catalog(since, fits), "a list of stores fits no catalog since entry ", since);
    };
    ask(any_node(), server::ListStores{}, check);
}

void StoreOperator::back_up() {
    const fsm::StoreEntry* const entry = world_.observers.catalog().find(any_name());
    const fsm::StoreId source = entry != nullptr ? entry->id : fsm::default_store_id;
    const raft::NodeId node = any_node();
    const auto go_on = [=, this](const server::Asked<server::CreateBackup>& created) {
        download(node, source, {created.answer}, {});
    };
    ask(node, server::CreateBackup{}, go_on, source);
}

void StoreOperator::download(raft::NodeId node, fsm::StoreId source, const server::ReadPiece& piece,
                             const std::string& bytes) {
    const auto go_on = [=, this](const server::Asked<server::ReadPiece>& read) {
        if (piece.number + 1 < piece.download->piece_count) {
            download(node, source, {piece.download, piece.number + 1}, bytes + read.answer);
        } else {
            restore(source, bytes + read.answer);
        }
    };
    ask(node, piece, go_on, source);
}

void StoreOperator::restore(fsm::StoreId source, const std::string& bytes) {
    raft::test::MemoryFileSystem files;
    files.set_content("/backup/download", bytes);
    const auto backup = server::read_backup(files, "/backup/download");
    if (!backup) {
        throw Violation("a node sent a backup that can't be read: " + backup.error().text);
    }
    const raft::Index index = backup->state.applied_index();
    // Backups of earlier versions lack parts of the state that the reference has.
    if (backup->state.version() < fsm::stores_version ||
        !world_.observers.add_backup(source, index)) {
        return;
    }
    const raft::NodeId node = any_node();
    const auto go_on = [=, this](const server::Asked<server::UploadPiece>& sent) {
        create(node, {.name = any_name(), .upload = sent.query.upload, .replaces = true}, index);
    };
    ask(node, server::UploadPiece{.upload = random_.next() | 1U, .bytes = bytes}, go_on);
}

}  // namespace cairn::sim
