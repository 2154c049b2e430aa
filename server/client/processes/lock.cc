#include "server/client/processes/lock.h"

#include <algorithm>
#include <csignal>
#include <functional>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <variant>

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/api/endpoints.h"
#include "server/client/api/reason.h"
#include "server/client/api/stopwatch.h"
#include "server/client/api/stream.h"
#include "server/client/api/value_requests.h"
#include "server/client/processes/child_process.h"
#include "server/client/processes/interruption.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

using server::in_quotes;
using server::ns_per_ms;
using std::chrono::milliseconds;

constexpr std::int64_t for_ever = std::numeric_limits<std::int64_t>::max();
// The watch of a held lock begins anew after this time.
constexpr milliseconds wait_per_stream{30'000};
// A waiter notices a frozen node only when its response is late.
constexpr milliseconds wait_per_request{3'000};
constexpr milliseconds pause_after_failure{1'000};
// For each of the two requests that follow a signal, because the user waits for the end.
constexpr milliseconds give_up_timeout{2'000};

// Also advances while the machine sleeps.
std::int64_t now_ns() {
    return server::system_clock().steady_ns();
}

std::int64_t ttl_ns_of(const LockOptions& options) {
    return server::parse_duration(options.ttl).value_or(0);  // checked with the command line
}

struct HeldLock {
    std::uint64_t index = 0;
    Stopwatch age;  // since the request began
};

// The lock's value: host and process id of its holder.
std::string holder_text(const LockOptions& options) {
    if (options.is_election) {
        return options.value;
    }
    char host[256] = "";
    (void)::gethostname(host, sizeof host - 1);
    return fmt::format("{} pid {}", host, ::getpid());
}

// Extends the value's time. Updates `held` if the verdict is exit_done.
Verdict renew(const LockOptions& options, HeldLock& held, Endpoints& endpoints) {
    const Stopwatch age;
    const Asked asked = call(endpoints, RenewValue{options.name, options.ttl, held.index}).asked;
    if (asked.verdict.exit_status == exit_done) {
        held.age = age;
    }
    return asked.verdict;
}

// The value is gone, or somebody else's.
bool is_lost(const Verdict& verdict) {
    return verdict.exit_status == exit_not_found || verdict.exit_status == exit_condition;
}

// Watches the value for up to `limit`. Returns true once `has_ended` accepts a message about it, or
// the store is gone.
bool wait_until(const LockOptions& options, milliseconds limit, Endpoints& endpoints,
                const std::function<bool(const Json&)>& has_ended) {
    bool has_changed = false;
    const auto take = [&](const Json& message, std::string_view) {
        has_changed = string_of(message, "type") == "value" && has_ended(message);
        return !has_changed;
    };
    const Asked asked =
        read_stream({.name = options.name}, endpoints, take, Endpoints::Clock::now() + limit);
    if (problem_reason(asked.reply) == Reason::no_such_store) {
        complain(asked.verdict.reason);
        return true;
    }
    if (asked.verdict.exit_status != exit_done) {  // the caller's next write finds out why
        endpoints.pause(std::min(pause_after_failure, limit));
    }
    return has_changed;
}

std::uint64_t written_index(const Asked& asked) {
    return number_of(parse_json(asked.reply.body), "index");
}

// Waits in the node's queue for a few seconds, or until `give_up_at_ns`. The key keeps the
// position.
Asked create_in_turn(PutValue create, std::int64_t give_up_at_ns, Endpoints& endpoints) {
    const auto next_wait = [give_up_at_ns] {
        const milliseconds left((give_up_at_ns - now_ns()) / ns_per_ms + 1);
        return std::clamp(left, milliseconds(1), wait_per_request);
    };
    const auto request = [&] {
        create.wait = next_wait();
        return create.http();
    };
    Asked asked = endpoints.ask(request, PutValue::repeat, next_wait());
    if (asked.verdict.exit_status == exit_done && written_index(asked) == 0) {
        mark_malformed(asked);
    }
    return asked;
}

// One idempotency key, for all attempts that may have created the lock.
struct Candidacy {
    std::string idempotency_key = new_idempotency_key();
    Stopwatch age;
};

// Returns nullopt if too little of the lock's time is left. After a long wait or a slow node, only
// a renewal shows how much that is.
std::optional<HeldLock> confirm(const LockOptions& options, std::uint64_t index,
                                Candidacy& candidacy, Endpoints& endpoints) {
    const LockTimes times = lock_times(ttl_ns_of(options));
    HeldLock held{index, candidacy.age};
    const Verdict renewal =
        held.age.at_most_ns() >= times.renew_ns ? renew(options, held, endpoints) : Verdict();
    if (!is_lost(renewal) && held.age.at_most_ns() < times.terminate_ns) {
        return held;
    }
    // With a new key, a lock that is still there would block its own holder.
    if (is_lost(renewal) || renewal.exit_status == exit_refused) {
        candidacy = {};
    }
    return std::nullopt;
}

void report_failure(const LockOptions& options, const Asked& asked, Session& session) {
    const std::string_view state =
        options.wait.count() == 0 ? " is locked; to wait for it, use --wait" : " is still locked";
    fail(session, asked,
         asked.verdict.exit_status == exit_condition
             ? in_quotes(options.name) + std::string(state)
             : asked.endpoint.text() + ": " + asked.verdict.reason);
}

// Others needn't wait for the ttl.
void release(const LockOptions& options, std::uint64_t index, Endpoints& endpoints) {
    const DeleteValue request{options.name, std::to_string(index)};
    const Asked asked = call(endpoints, request, {.is_harmless = true}).asked;
    if (asked.verdict.exit_status != exit_done && !is_lost(asked.verdict)) {
        complain(fmt::format("{} stays locked for up to {}: {}", in_quotes(options.name),
                             options.ttl, asked.verdict.reason));
    }
}

// Takes the candidate out of the queue, where a proxy may keep its request, and releases what it
// got.
void give_up(const LockOptions& options, PutValue create, const Endpoints& used) {
    Endpoints endpoints = used.copy(std::min(used.timeout(), give_up_timeout), {});
    create.gives_up = true;
    const Asked asked = call(endpoints, create).asked;
    if (asked.verdict.exit_status == exit_done) {
        release(options, written_index(asked), endpoints);
    } else if (asked.verdict.unknown) {
        complain(fmt::format("{} may be locked for up to {}: {}", in_quotes(options.name),
                             options.ttl, asked.verdict.reason));
    }
}

// Returns the lock, or else the last response. It also ends with the stop token of `endpoints`.
// `create` keeps the key that may have made the lock, and `may_hold` says whether it can have.
std::variant<HeldLock, Asked> campaign(const LockOptions& options, PutValue& create, bool& may_hold,
                                       std::int64_t give_up_at_ns, Endpoints& endpoints) {
    const bool waits = options.is_election || options.wait.count() != 0;
    bool was_full = false;
    for (Candidacy candidacy;;) {
        create.idempotency_key = candidacy.idempotency_key;
        Asked asked = waits ? create_in_turn(create, give_up_at_ns, endpoints)
                            : call(endpoints, create).asked;
        may_hold = may_hold || asked.verdict.unknown || asked.verdict.exit_status == exit_done;
        if (endpoints.stop().stop_requested()) {
            return asked;
        }
        if (asked.verdict.exit_status == exit_done) {
            if (auto held = confirm(options, written_index(asked), candidacy, endpoints)) {
                return *held;
            }
            continue;
        }
        const Json problem = parse_json(asked.reply.body);
        // If all candidates gave up, nobody would lead once there is room again.
        if (options.is_election && has_code(problem, Code::quota_exceeded)) {
            if (!std::exchange(was_full, true)) {
                complain("waiting for room to store " + in_quotes(options.name) + ": " +
                         asked.verdict.reason);
            }
            endpoints.pause(pause_after_failure);
            continue;
        }
        const milliseconds left((give_up_at_ns - now_ns()) / ns_per_ms);
        if (left.count() <= 0 || asked.verdict.exit_status == exit_refused) {
            return asked;
        }
        if (asked.verdict.exit_status == exit_condition) {
            endpoints.mark_served();
        }
    }
}

// Returns nullopt, after complain(), if somebody else has the value for too long. A signal ends the
// process, once it holds nothing.
std::optional<HeldLock> acquire(const LockOptions& options, std::int64_t give_up_at_ns,
                                Session& session) {
    const std::string holder = holder_text(options);
    PutValue create{.name = options.name, .bytes = holder, .ttl = options.ttl, .create = true};
    const Interruption interruption;
    Endpoints endpoints = session.endpoints.copy(session.endpoints.timeout(), interruption.token());
    bool may_hold = false;
    const auto result = campaign(options, create, may_hold, give_up_at_ns, endpoints);
    session.endpoints = endpoints.copy(endpoints.timeout(), {});  // it stays with that node
    if (interruption.token().stop_requested()) {
        if (may_hold) {
            give_up(options, create, endpoints);
        }
        return std::nullopt;
    }
    if (const Asked* const asked = std::get_if<Asked>(&result)) {
        report_failure(options, *asked, session);
        return std::nullopt;
    }
    return std::get<HeldLock>(result);
}

void set_deadline(const LockTimes& times, const HeldLock& held, ChildProcess& child) {
    const std::int64_t since_ns = now_ns() - held.age.at_most_ns();
    child.set_deadline(since_ns + times.terminate_ns, since_ns + times.kill_ns);
}

// Runs until the stop token of `endpoints` ends it. If renewals fail, the deadline passes.
void keep_renewing(const LockOptions& options, HeldLock held, Endpoints endpoints,
                   ChildProcess& child) {
    const LockTimes times = lock_times(ttl_ns_of(options));
    // Short pauses, because they don't count sleep. After a jump of the wall clock, one renewal
    // shows whether the clock was corrected or the machine was paused.
    while (endpoints.pause(
        std::chrono::nanoseconds(std::min(times.renew_ns / 10, server::ns_per_s)))) {
        if (held.age.at_most_ns() < times.renew_ns) {
            continue;
        }
        if (held.age.elapsed_ns() >= times.terminate_ns) {
            return;  // the command is being ended, so a renewal would only delay the next holder
        }
        if (is_lost(renew(options, held, endpoints))) {
            child.kill_all();
            return;
        }
        set_deadline(times, held, child);
    }
}

// A deleted lock is free at once, so the next renewal would notice it too late.
void watch_for_loss(const LockOptions& options, const HeldLock& held, Endpoints endpoints,
                    ChildProcess& child) {
    // A cluster that was set up anew can give the same index to somebody else.
    const auto is_gone = [&, holder = holder_text(options)](const Json& value) {
        return value_bytes(value) != holder || number_of(value, "index") != held.index;
    };
    while (!endpoints.stop().stop_requested()) {
        if (wait_until(options, wait_per_stream, endpoints, is_gone)) {
            child.kill_all();
            return;
        }
    }
}

struct LockedRun {
    ChildProcess::Ended ended;
    bool is_all_gone = false;
    bool is_told_to_stop = false;
};

LockedRun run_command(const LockOptions& options, const HeldLock& held,
                      const Endpoints& endpoints) {
    const LockTimes times = lock_times(ttl_ns_of(options));
    ChildProcess child(options.command, ChildProcess::Role::job);
    set_deadline(times, held, child);
    child.start({{"CAIRN_LOCK_INDEX", std::to_string(held.index)}});
    const std::jthread renewing([&](const std::stop_token& stop) {
        const milliseconds timeout(times.renew_ns / ns_per_ms);
        keep_renewing(options, held, endpoints.copy(timeout, stop), child);
    });
    const std::jthread watching([&](const std::stop_token& stop) {
        watch_for_loss(options, held, endpoints.copy(wait_per_stream, stop), child);
    });
    std::optional<ChildProcess::Ended> ended;
    while (!ended) {
        ended = child.wait();
    }
    // Many services reload on SIGHUP and go on, so it may have come long ago.
    const int signal = child.stop_signal();
    if (signal != 0 && (signal != SIGHUP || ended->status == 128 + SIGHUP)) {
        ended = child.stop(std::nullopt);
    }
    const bool is_all_gone = child.finish();
    return {*ended, is_all_gone, child.stop_signal() != 0};
}

}  // namespace

int run_with_lock(const LockOptions& options, Session& session) {
    const bool campaigns = options.is_election;
    const std::int64_t give_up_at_ns =
        campaigns ? for_ever : now_ns() + options.wait.count() * ns_per_ms;
    while (true) {
        const std::optional<HeldLock> held = acquire(options, give_up_at_ns, session);
        if (!held) {
            return exit_lock_lost;
        }
        const LockedRun run = run_command(options, *held, session.endpoints);
        if (!run.is_all_gone) {
            return exit_lock_lost;  // the value expires, which gives the process some more time
        }
        if (!run.ended.is_cut_short) {
            release(options, held->index, session.endpoints);
            return run.ended.status;
        }
        complain(in_quotes(options.name) + " was lost, so the command was ended");
        if (!campaigns || run.is_told_to_stop) {
            return exit_lock_lost;
        }
    }
}

}  // namespace cairn::client
