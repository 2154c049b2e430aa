#include "tests/sim/lock_workers.h"

#include <algorithm>
#include <utility>

namespace cairn::sim {

LockWorkers::LockWorkers(IdleCluster& cluster, fsm::StoreId store)
    : cluster_(cluster), store_(store) {
    const std::int64_t count = random_.between(3, 9);
    for (std::int64_t i = 0; i < count + (has_tries_ ? 2 : 0); ++i) {
        begin(workers_.emplace_back(
            Worker{.name = i % 4 == 0 ? "lock/a" : "lock/b", .waits = i < count}));
    }
}

void LockWorkers::begin(Worker& worker) {
    if (is_finishing_) {
        ++finished_count_;
        return;
    }
    worker.key = "key-" + std::to_string(++key_count_);
    worker.first_sent_ns = now_ns();
    worker.expires = random_.chance(300);
    worker.may_be_applied = false;
    worker.gives_up = false;
    reference_.note_asked(worker.key, now_ns());
    create(worker);
}

// A client that doesn't wait hears of a deletion a little later.
void LockWorkers::watch(Worker& worker) {
    cluster_.queue.after(random_.between(1 * ms, 40 * ms), [this, &worker] {
        reference_.machine().get(worker.name) ? watch(worker) : begin(worker);
    });
}

void LockWorkers::create(Worker& worker) {
    server::Write write{.wait_ms = worker.waits ? random_.pick<int>({1, 300, 3000, 60'000}) : 0};
    worker.gives_up |= worker.waits && worker.may_be_applied && random_.chance(2000);
    if (worker.gives_up) {
        write = {.wait_ms = 1, .gives_up = true};
    }
    fsm::encode_set(worker.name, worker.key,
                    worker.expires ? std::optional(300 * ms) : std::nullopt, true, write.command,
                    {worker.key, hash_of(worker.key)});
    worker.repeat = [this, &worker] { create(worker); };
    send(worker, write, [this, &worker](const fsm::Output& output) {
        if (output.status == fsm::Status::ok) {
            return on_created(worker, output);
        }
        require(output.status == fsm::Status::already_exists, "a create has the status ",
                static_cast<int>(output.status));
        if (worker.gives_up) {
            return begin(worker);  // if an earlier request still won, nobody would free the lock
        }
        const fsm::Value* const holder = reference_.value_at(worker.name, output.index);
        require(holder != nullptr && holder->index == output.index && *holder->bytes != worker.key,
                worker.key, " is refused for a wrong holder");
        if (!worker.waits) {
            return watch(worker);
        }
        require(!output.replayed, "the end of a wait is replayed");
        // A request that it has hung up on may still win, so it just leaves only without one.
        !worker.may_be_applied&& random_.chance(2000) ? begin(worker) : create(worker);
    });
}

void LockWorkers::on_created(Worker& worker, const fsm::Output& output) {
    const fsm::Value* const value = reference_.value_at(worker.name, output.index);
    require(value != nullptr && *value->bytes == worker.key, worker.key, " gets another's lock");
    worker.held_ns = now_ns();
    if (worker.expires) {
        return cluster_.queue.after(1 * ms, [this, &worker] { begin(worker); });
    }
    const auto [holder, is_new] = holders_.emplace(worker.name, worker.key);
    require(is_new, worker.key, " and ", holder->second, " both hold ", worker.name);
    if (worker.waits && !worker.gives_up) {
        check_order(worker);
    }
    cluster_.queue.after(random_.around(60 * ms), [this, &worker, index = output.index] {
        holders_.erase(worker.name);
        release(worker, index);
    });
}

void LockWorkers::check_order(const Worker& winner) const {
    for (const Worker& other : workers_) {
        const bool is_queued =
            other.asked && other.name == winner.name && other.sent_ns >= healthy_since_ns &&
            other.sent_ns + other.asked->query.wait_ms * ms > now_ns() + 100 * ms;
        require(!is_queued || other.sent_ns + 100 * ms > winner.first_sent_ns, winner.key,
                " overtakes ", other.key);
    }
}

void LockWorkers::release(Worker& worker, fsm::Index index) {
    server::Write write;
    fsm::encode_delete(worker.name, index, write.command, {"release-" + worker.key, 1});
    worker.repeat = [this, &worker, index] { release(worker, index); };
    send(worker, write, [this, &worker](const fsm::Output& output) {
        require(output.status == fsm::Status::ok, worker.key, " has lost its lock");
        begin(worker);
    });
}

void LockWorkers::send(Worker& worker, const server::Write& write, const OnResult& on_result) {
    const auto asked = make_asked(write, store_);
    asked->timeout_ms = 2000;
    asked->on_done = [this, &worker, on_result] {
        const auto done = std::exchange(worker.asked, nullptr);
        if (done->failure == server::Failure::none) {
            // Nodes don't take requests while they deliver answers.
            return cluster_.queue.after(0, [done, on_result] { on_result(done->answer.output); });
        }
        require(done->query.wait_ms == 0 || worker.sent_ns < healthy_since_ns, worker.key,
                " fails with ", static_cast<int>(done->failure));
        worker.may_be_applied |= done->failure == server::Failure::interrupted ||
                                 done->failure == server::Failure::unknown;
        cluster_.queue.after(20 * ms, worker.repeat);
    };
    worker.node = random_.pick(cluster_.nodes).get();
    worker.sent_ns = now_ns();
    worker.asked = asked;
    if (!worker.node->submit(asked)) {
        worker.asked = nullptr;
        return cluster_.queue.after(20 * ms, worker.repeat);
    }
    const std::int64_t hang_up_ns =
        random_.chance(2000) ? random_.around(100 * ms) : write.wait_ms * ms + 3 * second;
    cluster_.queue.after(hang_up_ns, [this, &worker, asked] {
        if (worker.asked == asked) {
            hang_up(worker);
        }
    });
}

// Sometimes the node doesn't notice it, so that two requests with one key wait at the same time.
void LockWorkers::hang_up(Worker& worker) {
    const auto asked = std::exchange(worker.asked, nullptr);
    asked->on_done = nullptr;
    worker.may_be_applied = true;
    if (asked->query.wait_ms != 0 && random_.chance(7000)) {
        (void)worker.node->submit(server::EndWait{asked});
    }
    cluster_.queue.after(random_.around(20 * ms), worker.repeat);
}

void LockWorkers::on_down(raft::NodeId node) {
    for (Worker& worker : workers_) {
        if (worker.asked && worker.node->id() == node) {
            hang_up(worker);
        }
    }
}

std::int64_t LockWorkers::waiting_since_ns(const std::string& name, raft::NodeId ignored) const {
    std::int64_t since_ns = INT64_MAX;
    for (const Worker& worker : workers_) {
        if (worker.asked && worker.asked->query.wait_ms != 0 && worker.name == name &&
            worker.node->id() != ignored) {
            since_ns = std::min(since_ns, worker.sent_ns);
        }
    }
    return since_ns;
}

bool LockWorkers::has_each_held_since(std::int64_t time_ns) const {
    return std::ranges::all_of(
        workers_, [time_ns](const Worker& each) { return !each.waits || each.held_ns >= time_ns; });
}

}  // namespace cairn::sim
