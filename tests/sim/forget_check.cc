#include "tests/sim/forget_check.h"

#include <string>
#include <variant>
#include <vector>

namespace cairn::sim {

namespace {

// Has a check() for each answer that can have something of the past.
struct Forgotten {
    // A value may stay if it was still there after the last forgotten entry.
    void check_value(const std::string& name, raft::Index index) const {
        const fsm::Value* const kept = reference.value_at(name, last);
        require(index > last || (kept != nullptr && kept->index == index), "a node shows ", name,
                " of ", index, ", which is forgotten up to ", last);
    }
    void check_entry(raft::Index index) const {
        require(index > last, "a node shows entry ", index, ", which is forgotten up to ", last);
    }
    void check_events(const std::vector<fsm::Event>& events) const {
        for (const fsm::Event& event : events) {
            check_entry(event.at_index);
        }
    }

    void check(const server::Asked<server::List>& list) const {
        for (const fsm::ListItem& item : list.answer.items) {
            check_value(item.name, item.value.index);
        }
    }
    void check(const server::Asked<server::ListVersions>& list) const {
        for (const fsm::PastValue& version : list.answer) {
            if (version.bytes) {
                check_value(list.query.name, version.index);
            }
        }
    }
    void check(const server::Asked<server::ReadRanges>& read) const {
        for (const fsm::RangeResult& range : read.answer.ranges) {
            for (const fsm::RangeItem& item : range.items) {
                check_value(item.name, item.value.index);
            }
        }
    }
    void check(const server::Asked<server::ListChanges>& list) const {
        check_events(list.answer.changes);
    }
    void check(const server::StreamOpen& open) const { check_events(open.replay); }
    void check(const server::Asked<server::ReadHistory>& read) const {
        check_entry(read.query.after.index +
                    (read.query.after.position == fsm::Cursor::whole_entry ? 1 : 0));
    }

    const Reference& reference;
    raft::Index last;
};

}  // namespace

void ForgetCheck::on_start() {
    started_at_ = reference_.forgotten_at(reference_.last_index());
}

void ForgetCheck::on_stop() {
    stopped_at_ = reference_.forgotten_at(reference_.last_index());
    checks_.clear();
}

void ForgetCheck::on_request(const server::AnyRequest& request, raft::Index applied_index) {
    const Forgotten forgotten{reference_, reference_.forgotten_at(applied_index)};
    const auto add = [&]<class Pointer>(const Pointer& asked) {
        if constexpr (requires { forgotten.check(*asked); }) {
            checks_[asked.get()] = [forgotten, asked] { forgotten.check(*asked); };
        }
    };
    if (forgotten.last != 0) {
        std::visit(add, request);
    }
    has_caught_up_ = started_at_ > stopped_at_ && forgotten.last >= started_at_;
}

void ForgetCheck::on_answer(const server::Request& request) {
    const auto check = checks_.extract(&request);
    if (check && request.failure == server::Failure::none) {
        check.mapped()();
        if (has_caught_up_) {
            trace_.sometimes("forget checked on a node that was down");
        }
    }
}

}  // namespace cairn::sim
