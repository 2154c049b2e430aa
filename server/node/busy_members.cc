#include "server/node/busy_members.h"

#include <string>

#include "cairn/server/v1/command.pb.h"
#include "server/base/duration.h"

namespace cairn::server {

void BusyMembers::on_progress(std::int64_t turn_began_ns, std::int64_t now_ns) {
    constexpr std::int64_t long_turn_ns = 30 * ns_per_ms;
    if (now_ns - turn_began_ns < long_turn_ns || now_ns < next_report_ns_) {
        return;
    }
    next_report_ns_ = now_ns + 100 * ns_per_ms;
    v1::PeerNote note;
    note.mutable_busy();
    const std::string bytes = note.SerializeAsString();
    for (const raft::NodeId member : core_.configuration().members()) {
        if (member != core_.id()) {
            transport_.send_application(member, bytes);
        }
    }
    transport_.flush();
}

void BusyMembers::on_report(raft::NodeId from, std::int64_t now_ns) {
    if (core_.configuration().contains(from)) {
        busy_until_ns_[from] = now_ns + report_lifetime_ns;
    }
}

void BusyMembers::tick(std::int64_t now_ns, const std::function<void(raft::NodeId)>& on_busy) {
    std::erase_if(busy_until_ns_, [now_ns](const auto& busy) { return busy.second <= now_ns; });
    for (const auto& [member, until_ns] : busy_until_ns_) {
        on_busy(member);
    }
}

}  // namespace cairn::server
