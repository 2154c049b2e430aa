#include "server/node/members/upgrade_keeper.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/command.h"
#include "server/base/duration.h"

namespace cairn::server {
namespace {

// This age allows for one lost report.
constexpr std::int64_t upgrade_report_age_ns_max = 2500 * ns_per_ms;

// Returns why the upgrade can't be finished yet, if there is a reason.
std::optional<std::string> upgrade_obstacle(const UpgradeStatus& status) {
    if (!status.older_members.empty()) {
        return fmt::format("An older release runs on node {}. Upgrade every member first.",
                           fmt::join(status.older_members, " and node "));
    }
    if (!status.silent_members.empty()) {
        return fmt::format(
            "There is no response from node {}, where an older release may run. Start or remove "
            "every member that is down.",
            fmt::join(status.silent_members, " and node "));
    }
    return std::nullopt;
}

}  // namespace

bool UpgradeKeeper::tick(std::int64_t steady_ns) {
    // A longer step is a pause of the process or a jump of its clock. The new release wasn't in use
    // during that time, so it doesn't count toward the delay.
    const std::int64_t elapsed_ns =
        std::min(steady_ns - std::exchange(tick_ns_, steady_ns), upgrade_report_age_ns_max);
    if (is_finished()) {
        return false;
    }
    if (!status_since(steady_ns).older_members.empty()) {
        left_ns_ = node_.options.upgrade_delay_ns;
    } else if (left_ns_) {
        left_ns_ = std::max<std::int64_t>(*left_ns_ - elapsed_ns, 0);
    }
    v1::PeerNote note;
    v1::UpgradeReport& report = *note.mutable_upgrade();
    if (left_ns_) {
        report.set_left_ns(*left_ns_);
    }
    for (const raft::PeerStatus& peer : node_.transport.peers()) {
        // The next tick retries.
        node_.transport.send_application(peer.id, note.SerializeAsString());
    }
    return status_since(steady_ns - upgrade_report_age_ns_max).left_ns == 0;
}

void UpgradeKeeper::on_report(raft::NodeId from, const v1::UpgradeReport& report,
                              std::int64_t steady_ns) {
    const bool is_finite =
        report.has_left_ns() && report.left_ns() >= 0 && report.left_ns() <= duration_max_ns;
    reports_[from] = {is_finite ? std::optional(report.left_ns()) : std::nullopt, steady_ns};
}

std::optional<UpgradeStatus> UpgradeKeeper::status(std::int64_t steady_ns) const {
    if (is_finished()) {
        return std::nullopt;
    }
    UpgradeStatus status = status_since(steady_ns - upgrade_report_age_ns_max);
    if (status.left_ns) {  // an operator must not count on time that has passed since the reports
        status.left_ns = std::max<std::int64_t>(*status.left_ns - upgrade_report_age_ns_max, 0);
    }
    return status;
}

UpgradeStatus UpgradeKeeper::status_since(std::int64_t steady_ns) const {
    UpgradeStatus status{.next_version = node_.options.supported_version, .left_ns = left_ns_};
    const std::vector<raft::PeerStatus> peers = node_.transport.peers();
    for (const raft::NodeId member : node_.metadata.core().configuration().members()) {
        if (member == node_.metadata.self()) {
            continue;
        }
        const auto peer = std::ranges::find(peers, member, &raft::PeerStatus::id);
        const fsm::Version supported = peer == peers.end() ? 0 : peer->supported_version;
        const auto report = reports_.find(member);
        std::optional<std::int64_t> left_ns;
        if (supported != 0 && supported < node_.options.supported_version) {
            status.older_members.push_back(member);
        } else if (report == reports_.end() || report->second.received_ns < steady_ns) {
            status.silent_members.push_back(member);
        } else {
            left_ns = report->second.left_ns;
        }
        status.left_ns =
            status.left_ns && left_ns ? std::max(status.left_ns, left_ns) : std::nullopt;
    }
    return status;
}

Procedure<bool> UpgradeKeeper::run(Asked<FinishUpgrade>& asked) {
    const std::int64_t began_ns = node_.procedures.now_ns();
    const auto fail = [&asked](Failure failure, std::string error = {}) {
        asked.failure = failure;
        asked.error = std::move(error);
        return false;
    };
    // Afterwards, this node knows all members and revocations.
    const Failure failure =
        co_await node_.catalog.read_barrier(ClusterMetadata::group(), asked.deadline_ns);
    if (failure != Failure::none) {
        co_return fail(failure);
    }
    co_await node_.procedures.until(
        [&] { return is_finished() || status_since(began_ns).silent_members.empty(); },
        std::min(asked.deadline_ns, node_.procedures.now_ns() + upgrade_report_age_ns_max));
    if (!node_.metadata.tokens().may_administrate(asked.query.sender)) {
        co_return fail(Failure::conflict, "The token was revoked.");
    }
    asked.answer = {node_.options.supported_version, !is_finished()};
    if (!is_finished()) {
        if (std::optional<std::string> obstacle = upgrade_obstacle(status_since(began_ns))) {
            co_return fail(Failure::conflict, std::move(*obstacle));
        }
        // Only a leader's own command can add what the versions up to this one need.
        Write raise{.needed_version = fsm::limits_version};
        fsm::encode_version(node_.options.supported_version, raise.command);
        const AskedPointer<Write> written = co_await node_.catalog.write(
            ClusterMetadata::group(), std::move(raise), asked.deadline_ns);
        if (written->failure != Failure::none) {
            co_return fail(written->failure == Failure::unsupported ? Failure::dropped
                                                                    : written->failure);
        }
        co_await node_.procedures.until([this] { return is_finished(); }, asked.deadline_ns);
    }
    asked.served.index = node_.metadata.index();
    co_return true;
}

}  // namespace cairn::server
