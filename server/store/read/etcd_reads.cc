#include "server/store/read/etcd_reads.h"

#include <algorithm>
#include <utility>

#include "fsm/command_cost.h"
#include "fsm/work_limit.h"
#include "server/base/duration.h"

namespace cairn::server {

namespace {

// Enough for the usual pages; about a millisecond.
constexpr fsm::WorkLimit first_step_work(2'500, 1);
constexpr fsm::WorkLimit later_step_work(10'000, 8);
constexpr std::size_t ranges_reading_max = 4;
constexpr std::size_t ranges_waiting_max = 10'000;
constexpr fsm::WorkLimit leases_per_page(2'500, 1);

// Each range that is read in a later turn has to pass over all writes since the first turn. So a
// job reads a transaction of many small ranges at once, until it holds `bytes_max`.
void read_ahead(fsm::TxnReader& reader, const fsm::StateMachine& state, std::size_t bytes_max) {
    constexpr std::size_t ranges_per_step = 50;
    for (std::size_t steps = reader.range_count() / ranges_per_step; steps > 0; --steps) {
        std::size_t work_left = later_step_work.get();
        if (reader.step(state, work_left) || reader.for_disk() != nullptr ||
            reader.held_bytes() > bytes_max) {
            return;
        }
    }
}

const fsm::Token* token_of(const fsm::TokenTable& tokens, const auto& query) {
    return query.identity ? query.identity.get() : tokens.find(query.sender);
}

void add_tied_names(const fsm::StateMachine& state, const GetLease& query,
                    GetLease::Answer& found) {
    const fsm::Token* const sender = token_of(*state.tokens(), query);
    for (const fsm::Stored* const tied : state.leases().tied_to(fsm::lease_name(query.id))) {
        if (sender == nullptr || sender->allows({fsm::Access::read, tied->name()})) {
            found.name_bytes += found.names.emplace_back(tied->name()).size();
        }
    }
}

}  // namespace

// Continues a range read in the history on disk, and then queues it in `reading_` again.
void EtcdReads::continue_on_disk(RangeRead read) {
    const auto range = on_disk_.insert(on_disk_.end(), std::move(read));
    // The reader has views of `txn`, which the history thread may need after the answer.
    const auto follow = [txn = range->asked->query.txn,
                         reader = range->reader](history::Archive& archive) {
        return history::follow(archive, *reader->for_disk());
    };
    const auto finish = [this, range](Failure failure) {
        if (failure == Failure::none) {
            reading_.push_back(std::move(*range));
        } else if (failure == Failure::too_old) {
            range->reader->refuse(fsm::Refusal::compacted);
            answer_or_restart(*range);
        } else {
            answer(range->asked, failure);
        }
        on_disk_.erase(range);
    };
    history_.start({range->asked->user, range->asked->deadline_ns,
                    [follow](HistoryReader& reader) { return reader.read_disk(follow); }, finish});
}

std::shared_ptr<fsm::TxnReader> EtcdReads::reader_for(const fsm::StateMachine& data,
                                                      const ReadRanges& query) const {
    auto reader =
        std::make_shared<fsm::TxnReader>(*query.txn, data, history_.disk_reach(), query.is_page);
    // A watch must not restart at a revision that expires before its client is back.
    fsm::Index& restart = reader->reading().restart_revision;
    restart = std::max(restart, std::min(history_.keeper().expiring_index(), data.revision()) + 1);
    return reader;
}

bool EtcdReads::is_long(const fsm::StateMachine& data, const GetLease& query) const {
    return query.with_names && lender_.is_long(data.leases().tied_count(fsm::lease_name(query.id)));
}

bool EtcdReads::has_long_compares(const fsm::StateMachine& data, const ReadRanges& query) const {
    return lender_.is_long(fsm::work_of_compares(data, *query.txn, lender_.short_values_max()));
}

void EtcdReads::compare_in_job(RangeRead range) {
    const auto reader = std::make_shared<std::shared_ptr<fsm::TxnReader>>();
    const auto compare = [reader, query = range.asked->query, bytes_max = bytes_max_ / 16,
                          disk = history_.disk_reach()](const fsm::StateMachine& state) {
        *reader = std::make_shared<fsm::TxnReader>(*query.txn, state, disk, query.is_page);
        read_ahead(**reader, state, bytes_max);
    };
    comparing_ = std::move(range);
    // If the state was discarded, turn() starts the range over.
    lender_.submit(compare, [this, reader](bool /*is_valid*/) {
        if (comparing_) {
            comparing_->reader = std::move(*reader);
            reading_.push_back(std::move(*comparing_));
            comparing_.reset();
        }
    });
}

void EtcdReads::list_in_job(AskedPointer<GetLease> asked) {
    const auto found = std::make_shared<GetLease::Answer>(asked->answer);
    const auto list = [found, query = asked->query](const fsm::StateMachine& state) {
        add_tied_names(state, query, *found);
    };
    listing_ = std::move(asked);
    lender_.submit(list, [this, found](bool is_valid) {
        if (AskedPointer<GetLease> listed = std::exchange(listing_, nullptr)) {
            listed->answer = std::move(*found);
            answer(listed, is_valid ? Failure::none : Failure::dropped);
        }
    });
}

bool EtcdReads::has_room() {
    return reading_.size() + on_disk_.size() + (comparing_ ? 1 : 0) < ranges_reading_max &&
           permits_.ranges.try_acquire(next_permit_);
}

std::size_t EtcdReads::serve(const fsm::StateMachine& data, AskedPointer<ReadRanges> asked) {
    std::shared_ptr<fsm::TxnReader> reader =
        has_long_compares(data, asked->query) ? nullptr : reader_for(data, asked->query);
    std::size_t work_left = reader ? first_step_work.get() : 0;
    if (reader && reader->step(data, work_left)) {
        asked->answer = std::move(reader->reading());
        answer(asked);
    } else if (reader && waiting_.empty() && has_room()) {
        reading_.push_back({std::move(asked), std::move(reader), std::move(next_permit_)});
    } else if (waiting_.size() + waiting_large_.size() < ranges_waiting_max) {
        waiting_.push_back(std::move(asked));
    } else {
        answer(asked, Failure::overloaded);
    }
    return first_step_work.get() - work_left;
}

bool EtcdReads::turn(std::int64_t now_ns) {
    for (; state_.is_discarded() && !reading_.empty(); reading_.pop_back()) {
        waiting_.push_front(std::move(reading_.back().asked));
    }
    start_waiting(now_ns);
    const fsm::StateMachine* const data = state_.data();
    if (data == nullptr || reading_.empty()) {
        return false;
    }
    // Every waiting read makes a step, so that their jobs for the disk share a wake-up of
    // its thread.
    for (std::size_t count = reading_.size(); count > 0; --count) {
        RangeRead next = std::move(reading_.front());
        reading_.pop_front();
        if (next.asked->deadline_ns <= now_ns) {
            answer(next.asked, Failure::timeout);
        } else {
            step(*data, std::move(next));
        }
    }
    return !is_idle();
}

void EtcdReads::start_waiting(std::int64_t now_ns) {
    for (RangeQueue* const queue : {&waiting_large_, &waiting_}) {
        for (; !queue->empty() && queue->front()->deadline_ns <= now_ns; queue->pop_front()) {
            answer(queue->front(), Failure::timeout);
        }
    }
    const fsm::StateMachine* const data = state_.data();
    const bool wants_large = !waiting_large_.empty() && data != nullptr;
    const bool wants_small = !waiting_.empty() && data != nullptr;
    const bool may_be_large = wants_large && permits_.large_range.try_acquire(next_large_permit_);
    if (may_be_large && has_room()) {
        start_first(*data, waiting_large_, true);
    }
    for (std::size_t count = std::min(waiting_.size(), ranges_reading_max);
         wants_small && count > 0 && has_room(); --count) {
        start_first(*data, waiting_, false);
    }
    // Other stores may wait for what this one can't use.
    if (!wants_large) {
        next_large_permit_.reset();
    }
    if (!wants_small && !may_be_large) {
        next_permit_.reset();
    }
}

void EtcdReads::start_first(const fsm::StateMachine& data, RangeQueue& queue, bool is_large) {
    const bool needs_job = has_long_compares(data, queue.front()->query);
    if (needs_job && lender_.is_busy()) {
        return;
    }
    std::shared_ptr<fsm::TxnReader> reader =
        needs_job ? nullptr : reader_for(data, queue.front()->query);
    RangeRead range{std::move(queue.front()), std::move(reader), std::move(next_permit_),
                    is_large ? std::move(next_large_permit_) : nullptr};
    queue.pop_front();
    if (needs_job) {
        compare_in_job(std::move(range));
    } else {
        reading_.push_back(std::move(range));
    }
}

void EtcdReads::step(const fsm::StateMachine& data, RangeRead range) {
    // The reads share the turn's work.
    std::size_t work_left = later_step_work.get() / (reading_.size() + 1);
    const bool is_done = range.reader->step(data, work_left);
    const std::size_t bytes = range.reader->held_bytes();
    const bool fits = bytes <= bytes_max_ || bytes - bytes_max_ <= state_.free_bytes();
    if (is_done || (!fits && range.reader->refuse(fsm::Refusal::result_too_large))) {
        answer_or_restart(range);
    } else if (bytes > bytes_max_ / 16 && !permits_.large_range.try_acquire(range.large_permit)) {
        waiting_large_.push_back(std::move(range.asked));
    } else if (range.reader->for_disk() != nullptr) {
        continue_on_disk(std::move(range));
    } else {
        reading_.push_back(std::move(range));
    }
}

// A read of the present undoes the writes since its first turn. If the history has lost those, as
// after `forget`, it starts again, until its deadline.
void EtcdReads::answer_or_restart(RangeRead& range) {
    if (range.reader->needs_restart()) {
        waiting_.push_back(std::move(range.asked));
        return;
    }
    range.asked->answer = std::move(range.reader->reading());
    answer(range.asked);
}

void EtcdReads::stop() {
    if (std::optional<RangeRead> compared = std::exchange(comparing_, std::nullopt)) {
        answer(compared->asked, Failure::draining);
    }
    if (AskedPointer<GetLease> listed = std::exchange(listing_, nullptr)) {
        answer(listed, Failure::draining);
    }
    next_permit_.reset();
    next_large_permit_.reset();
    for (RangeRead& unfinished : std::exchange(reading_, {})) {
        answer(unfinished.asked, Failure::draining);
    }
    for (RangeQueue* const queue : {&waiting_, &waiting_large_}) {
        for (AskedPointer<ReadRanges>& asked : std::exchange(*queue, {})) {
            answer(asked, Failure::draining);
        }
    }
}

std::size_t EtcdReads::serve(const fsm::StateMachine& data, AskedPointer<GetLease> asked,
                             std::int64_t log_time_ns) {
    const fsm::TokenTable& tokens = *state_.summary().tokens();
    const fsm::Token* const sender = token_of(tokens, asked->query);
    const fsm::Stored* const lease = data.values().find(fsm::lease_name(asked->query.id));
    GetLease::Answer& found = asked->answer;
    found.is_forbidden = (sender == nullptr && !tokens.trusts(asked->query.sender)) ||
                         (lease != nullptr && !fsm::may_use_lease(sender, *lease));
    found.exists = lease != nullptr && !found.is_forbidden;
    if (found.exists) {
        found.granted_ttl_s = fsm::granted_ttl_s(*lease);
        // Like etcd's, whose clock always has moved on, it is rounded down.
        const std::int64_t now_ns = std::max(log_time_ns, state_.summary().time_ns()) + 1;
        found.left_s = lease->deadline_ns() == 0
                           ? found.granted_ttl_s
                           : std::clamp<std::int64_t>((lease->deadline_ns() - now_ns) / ns_per_s, 0,
                                                      found.granted_ttl_s);
    }
    if (found.exists && is_long(data, asked->query)) {
        list_in_job(std::move(asked));
        return 1;
    }
    std::size_t work = 1;
    if (found.exists && asked->query.with_names) {
        add_tied_names(data, asked->query, found);
        work += data.leases().tied_count(lease->name());
    }
    answer(asked);
    return work;
}

std::size_t EtcdReads::serve(const fsm::StateMachine& data, AskedPointer<ListLeases> asked) {
    const fsm::TokenTable& tokens = *state_.summary().tokens();
    const fsm::Token* const sender = token_of(tokens, asked->query);
    const fsm::StoredValues& values = data.values();
    std::size_t work = 0;
    for (auto lease = values.upper_bound(
             std::max<std::string_view>(asked->query.after, fsm::reserved_prefix));
         lease != values.end() && fsm::is_reserved(lease->name()); ++lease) {
        const fsm::LeaseId id = fsm::lease_id_of(lease->name());
        if (id != 0 && (sender != nullptr || tokens.trusts(asked->query.sender)) &&
            fsm::may_use_lease(sender, *lease)) {
            const std::int64_t deadline_ns = lease->deadline_ns();
            asked->answer.leases.push_back(
                {deadline_ns != 0 ? deadline_ns : INT64_MAX, lease->index(), id});
        }
        if (++work == leases_per_page.get()) {
            asked->answer.next = lease->name();
            break;
        }
    }
    answer(asked);
    return work + 1;
}

}  // namespace cairn::server
