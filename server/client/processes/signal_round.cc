#include "server/client/processes/signal_round.h"

#include <algorithm>
#include <csignal>
#include <optional>
#include <string_view>
#include <utility>

namespace cairn::client {
namespace {

// How long a parent has to pass the signal on: the first if it is asleep by then.
constexpr std::int64_t relay_min_ns = 50'000'000;
constexpr std::int64_t relay_max_ns = 500'000'000;

}  // namespace

SignalRound::SignalRound(int signal, Choose choose, OnSent on_sent, std::int64_t now_ns,
                         std::int64_t finish_at_ns)
    : signal_(signal),
      choose_(std::move(choose)),
      on_sent_(std::move(on_sent)),
      send_at_ns_(now_ns + (finish_at_ns - now_ns) / 4),
      finish_at_ns_(finish_at_ns) {}

bool SignalRound::hold_all() {
    bool are_all_stopped = true;
    for (const ProcessEntry& process : choose_()) {
        const auto [entry, is_new] = targets_.try_emplace(process.id, Target{process});
        Target& target = entry->second;
        if (is_new) {
            const auto parent = targets_.find(process.parent);
            const bool is_first = parent == targets_.end();
            target.generation = is_first ? 0 : parent->second.generation + 1;
            last_generation_ = std::max(last_generation_, target.generation);
            // The kernel sends SIGHUP to a group with a stopped process when the group's last
            // parent in the same session exits.
            const bool can_be_held =
                is_first || process.group == process.session ||
                (parent->second.is_held && process.group == parent->second.process.group);
            target.is_held = can_be_held && ::kill(process.id, SIGSTOP) == 0;
        }
        if (target.is_held &&
            std::string_view("TtZX").find(process.state) == std::string_view::npos) {
            are_all_stopped = false;
        }
    }
    return are_all_stopped;
}

bool SignalRound::has_settled(std::int64_t now_ns) const {
    const auto is_busy = [this](const auto& entry) {
        const std::optional<ProcessEntry> process = entry.second.generation == continued_generation_
                                                        ? read_process(entry.first)
                                                        : std::nullopt;
        return process && (process->state == 'R' || process->state == 'D');
    };
    const std::int64_t passed_ns = now_ns - continued_at_ns_;
    return passed_ns >= relay_max_ns ||
           (passed_ns >= relay_min_ns && std::ranges::none_of(targets_, is_busy));
}

bool SignalRound::advance(std::int64_t now_ns) {
    if (continued_generation_ < 0) {
        if (!hold_all() && now_ns < send_at_ns_) {
            return true;
        }
        for (const auto& [id, target] : targets_) {
            if (::kill(id, signal_) == 0) {
                on_sent_(target.process);
            }
        }
    } else if (now_ns < finish_at_ns_ && !has_settled(now_ns)) {
        return true;
    }
    ++continued_generation_;
    continued_at_ns_ = now_ns;
    // At the end also the parents again: su and sudo stop themselves when their child is stopped.
    const bool is_over = now_ns >= finish_at_ns_ || continued_generation_ > last_generation_ ||
                         last_generation_ == 0;
    for (const auto& [id, target] : targets_) {
        if (is_over || target.generation == continued_generation_) {
            ::kill(id, SIGCONT);
        }
    }
    return !is_over;
}

}  // namespace cairn::client
