#include "server/client/api/endpoints.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <utility>

#include "server/base/printable.h"
#include "server/client/api/encoding.h"
#include "server/client/api/reason.h"
#include "server/client/api/stopwatch.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;

constexpr std::size_t detail_bytes_max = 500;
// One response: a page of a list with the largest possible values.
constexpr std::size_t answer_bytes_max = std::size_t{1} << 31U;
constexpr milliseconds attempt_max{5'000};
constexpr milliseconds attempt_min{500};
constexpr milliseconds write_attempt_min{400};
constexpr milliseconds waiting_write_slack{1'000};

// Every node has the same quotas, and only a delete makes room.
bool may_succeed_later(unsigned status, const Json& problem) {
    return status == 408 || status == 429 || status == 500 || (status >= 502 && status <= 504) ||
           (status == 507 && !has_code(problem, Code::quota_exceeded));
}

// From the port of the etcd API, or from etcd itself. It says nothing about a value.
bool is_from_etcd(const server::HttpReply& reply, const Json& problem) {
    return reply.status == 404 &&
           (member_of(problem, "code").is_number() || reply.body == "404 page not found\n");
}

// Decides by status and code, so that it also holds for a proxy and for a newer node's reasons.
int exit_status_of(unsigned status, const Json& problem) {
    if (status == 404 || (status == 412 && has_code(problem, Code::not_found))) {
        return exit_not_found;
    }
    if (status == 304 || status == 412) {
        return exit_condition;
    }
    return may_succeed_later(status, problem) ? exit_unavailable : exit_refused;
}

std::string reason_of(const server::HttpReply& reply, const Json& problem) {
    if (!reply.failure.empty()) {
        return server::printable(reply.failure);
    }
    if (reply.status == 304) {
        return "the value did not change in time";
    }
    if (is_from_etcd(reply, problem)) {
        return "this looks like a port of the etcd API; use the address of --http, or for an etcd "
               "cairn backup --from-etcd";
    }
    const std::string detail = string_of(problem, "detail");
    return (detail.empty() ? "HTTP status " + std::to_string(reply.status)
                           : server::printable(detail.substr(0, detail_bytes_max))) +
           (!reply.advice.empty() ? " " + reply.advice
            : reply.status == 401
                ? " Set the token with --token-file or CAIRN_TOKEN, or sign in with --user."
                : "");
}

// A node that says "no leader" explains more than a wrong certificate, and that more than a node
// that is down. Of attempts without a response the first counts, because the last is cut short.
bool says_more(const server::HttpReply& later, const server::HttpReply& earlier) {
    const auto is_response = [](const server::HttpReply& reply) {
        return reply.failure.empty() && reply.status >= 400;
    };
    return is_response(later) || (later.is_final && !is_response(earlier));
}

}  // namespace

Verdict judge(const server::HttpReply& reply, Repeat repeat, bool unknown_before) {
    const bool is_whole = reply.failure.empty();
    if (is_whole && (reply.status == 200 || reply.status == 201)) {
        return {};
    }
    const Json problem = is_whole ? parse_json(reply.body) : Json();
    const std::string outcome = string_of(problem, "outcome");
    const bool may_succeed = !is_whole || may_succeed_later(reply.status, problem);
    // A server error that doesn't say whether a write was applied leaves that open.
    const bool is_open = is_whole ? may_succeed && reply.status != 429 && outcome != "not_applied"
                                  : reply.may_have_arrived;
    // These say nothing about a value, although their status is 404. A proxy's error has no code.
    const bool is_misdirected =
        is_from_etcd(reply, problem) ||
        (is_whole && reply.status == 404 && string_of(problem, "code").empty()) ||
        problem_reason(reply) == Reason::no_such_store;
    // These come from the state machine, so they hold for earlier attempts with the same key too.
    const bool is_decided =
        is_whole && !is_misdirected && (reply.status == 404 || reply.status == 412);
    Verdict verdict;
    verdict.reason = reason_of(reply, problem);
    verdict.unknown = repeat != Repeat::harmless &&
                      (is_open || outcome == "unknown" || (unknown_before && !is_decided));
    verdict.again = may_succeed && (repeat != Repeat::unsafe || !verdict.unknown);
    verdict.exit_status = verdict.unknown  ? exit_unknown
                          : is_misdirected ? exit_refused
                          : is_whole       ? exit_status_of(reply.status, problem)
                          : reply.is_final ? exit_refused
                                           : exit_unavailable;
    return verdict;
}

milliseconds attempt_time(milliseconds timeout, std::size_t endpoints) {
    const auto shares = static_cast<std::int64_t>(std::clamp<std::size_t>(endpoints, 1, 3));
    return std::min({timeout, attempt_max, std::max(timeout / shares, attempt_min)});
}

milliseconds server_deadline(milliseconds attempt) {
    return std::max({attempt - milliseconds(250), attempt / 2, milliseconds(1)});
}

milliseconds round_pause(unsigned round) {
    return std::min(milliseconds(50) * (1U << std::min(round, 10U)), milliseconds(1'000));
}

Endpoints::Endpoints(std::vector<server::Endpoint> endpoints, milliseconds timeout,
                     server::HttpAccess access)
    : endpoints_(std::move(endpoints)), client_(std::move(access)), timeout_(timeout) {
    begin();
}

Endpoints Endpoints::copy(milliseconds timeout, std::stop_token stop) const {
    Endpoints other = *this;
    other.timeout_ = timeout;
    other.stop_ = std::move(stop);
    return other;
}

Endpoints Endpoints::only_current() const {
    Endpoints other = *this;
    other.endpoints_ = {current()};
    other.current_ = 0;
    return other;
}

bool Endpoints::pause(std::chrono::nanoseconds time) const {
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any().wait_for(lock, stop_, time, [] { return false; });
    return !stop_.stop_requested();
}

void Endpoints::begin() {
    tried_ = 0;
    most_telling_.reset();
    give_up_at_ = Clock::now() + timeout_;
}

bool Endpoints::next(Asked& asked, milliseconds least_left) {
    failed_for_good_ = asked.reply.is_final ? failed_for_good_ + 1 : 0;
    if (failed_for_good_ >= endpoints_.size()) {
        return false;
    }
    if (report_ != nullptr && problem_reason(asked.reply) == Reason::store_suspended &&
        !is_suspended_->exchange(true)) {
        report_("waiting for the store: " + asked.verdict.reason);
    }
    if (!most_telling_ || most_telling_->reply.status == 200 ||
        says_more(asked.reply, most_telling_->reply)) {
        most_telling_ = asked;
    }
    current_ = (current_ + 1) % endpoints_.size();
    ++tried_;
    if (tried_ % endpoints_.size() == 0) {
        const auto left = std::chrono::duration_cast<milliseconds>(give_up_at_ - Clock::now());
        pause(std::min(round_pause(round() - 1), left));
    }
    if (Clock::now() + least_left < give_up_at_ && !stop_.stop_requested()) {
        return true;
    }
    // Whether a write may have been applied follows from all attempts.
    const bool is_unknown = asked.verdict.unknown;
    asked = *most_telling_;
    asked.verdict.unknown = is_unknown;
    asked.verdict.exit_status = is_unknown ? exit_unknown : exit_unavailable;
    return false;
}

Asked Endpoints::ask(const std::function<server::HttpQuestion()>& question, Repeat repeat,
                     milliseconds extra, bool (*is_last)(const Asked&)) {
    begin();
    give_up_at_ += extra;
    // A write without time for its response would end as "unknown", although nothing was changed.
    const milliseconds least_left =
        repeat == Repeat::harmless ? milliseconds(0) : std::min(write_attempt_min, timeout_ / 4);
    Asked asked;
    server::CallToken token;
    // Clock stops while this machine sleeps, but the nodes go on, and forget the idempotency key.
    const auto is_too_late = [&, age = Stopwatch()] {
        return asked.verdict.unknown &&
               std::chrono::nanoseconds(age.at_most_ns()) > timeout_ + extra;
    };
    while (true) {
        const auto left = std::chrono::duration_cast<milliseconds>(give_up_at_ - Clock::now());
        // A node responds to a waiting write on time, so a late one is probably frozen.
        const milliseconds slack = extra.count() != 0 && repeat == Repeat::keyed
                                       ? std::min(attempt(), waiting_write_slack * (round() + 1))
                                       : attempt();
        const milliseconds patience = std::max(std::min(slack + extra, left), milliseconds(1));
        server::HttpQuestion sent = question();
        if (extra.count() == 0) {
            add_deadline(server_deadline(patience), sent);
        }
        asked.endpoint = current();
        asked.reply = client_.ask(asked.endpoint, sent,
                                  {.timeout = patience,
                                   .answer_bytes_max = answer_bytes_max,
                                   .stop = stop_,
                                   .is_too_late = is_too_late},
                                  nullptr, &token);
        asked.verdict = judge(asked.reply, repeat, asked.verdict.unknown);
        token.must_stay = asked.verdict.unknown;
        if (!asked.verdict.again || (is_last != nullptr && is_last(asked)) ||
            !next(asked, least_left) || is_too_late()) {
            return asked;
        }
    }
}

}  // namespace cairn::client
