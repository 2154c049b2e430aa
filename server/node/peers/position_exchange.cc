#include "server/node/peers/position_exchange.h"

#include <utility>

namespace cairn::server {

void PositionExchange::set(fsm::StoreId store, const Position& position) {
    if (OwnPosition& own = own_[store]; own.position != position) {
        changes_.erase(own.change);
        own = {position, ++last_change_};
        changes_[own.change] = store;
    }
}

void PositionExchange::erase_store(fsm::StoreId store) {
    if (const auto erased = own_.extract(store)) {
        changes_.erase(erased.mapped().change);
        last_erasure_ = ++last_change_;
    }
}

void PositionExchange::write(raft::NodeId to, bool is_heard, std::int64_t now_ns,
                             v1::LogPositions& message) {
    const Member& member = members_[to];
    message.Clear();
    message.set_process(process_);
    message.set_sent_ns(now_ns);
    message.set_received_process(member.process);
    message.set_received_sent_ns(member.sent_ns);
    message.set_received_last(member.received_change);
    message.set_last(last_change_);
    if (!is_heard || member.process == 0) {
        message.set_after(last_change_);
    } else if (member.acknowledged_change >= last_erasure_) {
        message.set_after(member.acknowledged_change);
    }
    for (auto next = changes_.upper_bound(message.after()); next != changes_.end(); ++next) {
        const Position& position = own_.at(next->second).position;
        message.add_stores(next->second);
        message.add_terms(position.term);
        message.add_indexes(position.index);
    }
}

std::vector<fsm::StoreId> PositionExchange::read(raft::NodeId from,
                                                 const v1::LogPositions& message) {
    Member& member = members_[from];
    if (std::exchange(member.process, message.process()) != message.process()) {
        member.received_change = 0;
    } else if (message.sent_ns() < member.sent_ns || message.last() < member.received_change) {
        return {};
    }
    member.sent_ns = message.sent_ns();
    const bool is_for_this_process = message.received_process() == process_;
    member.acknowledged_change = is_for_this_process ? message.received_last() : 0;
    const int count = message.stores_size();
    constexpr std::size_t positions_max = 8 * fsm::stores_max;
    member.is_complete = message.after() <= member.received_change &&
                         message.terms_size() == count && message.indexes_size() == count &&
                         member.positions.size() + static_cast<std::size_t>(count) <= positions_max;
    member.confirmed_ns = member.is_complete && is_for_this_process
                              ? std::optional(message.received_sent_ns())
                              : std::nullopt;
    if (!member.is_complete) {
        return {};
    }
    member.received_change = message.last();
    std::map<fsm::StoreId, Position> unlisted;
    if (message.after() == 0) {
        unlisted = member.positions;
    }
    std::vector<fsm::StoreId> changed;
    for (int i = 0; i < count; ++i) {
        const Position position{message.terms(i), message.indexes(i)};
        unlisted.erase(message.stores(i));
        if (std::exchange(member.positions[message.stores(i)], position) != position) {
            changed.push_back(message.stores(i));
        }
    }
    for (const auto& [store, position] : unlisted) {
        member.positions.erase(store);
        changed.push_back(store);
    }
    return changed;
}

PositionExchange::Position PositionExchange::position_of(raft::NodeId member,
                                                         fsm::StoreId store) const {
    const auto found = members_.find(member);
    if (found == members_.end() || !found->second.is_complete) {
        return {};
    }
    const auto position = found->second.positions.find(store);
    return position == found->second.positions.end() ? Position() : position->second;
}

std::optional<std::int64_t> PositionExchange::confirmed_ns(raft::NodeId member) const {
    const auto found = members_.find(member);
    return found == members_.end() ? std::nullopt : found->second.confirmed_ns;
}

}  // namespace cairn::server
