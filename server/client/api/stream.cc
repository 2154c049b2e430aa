#include "server/client/api/stream.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "server/client/api/encoding.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;

// More than any node sends: an event has two values, and JSON may need six bytes for each byte.
constexpr std::size_t line_bytes_max = std::size_t{1} << 30U;
constexpr milliseconds heartbeat{1'000};
constexpr milliseconds heartbeats_missed = 3 * heartbeat;

class StreamReader {
 public:
    StreamReader(Subscribe request, Endpoints& endpoints, const MessageSink& sink,
                 const Endpoints::Clock::time_point& end_at)
        : request_(std::move(request)), endpoints_(endpoints), sink_(sink), end_at_(end_at) {}

    Asked run();

 private:
    server::HttpReply connect();
    std::string current_token() const;
    // Returns true once the token differs from `refused`.
    bool wait_for_new_token(const std::string& refused);
    // False ends the connection.
    bool take_line(std::string_view line);
    bool deliver(const Json& message, std::string_view line);
    // Removes "cluster" from the message. False: there is none.
    bool take_cluster(Json& message);

    Subscribe request_;  // with the cursor of the last message
    Endpoints& endpoints_;
    const MessageSink& sink_;
    const Endpoints::Clock::time_point& end_at_;
    // The cluster that gave out the cursor; "0": unknown.
    std::string cluster_ = request_.cluster.empty() ? "0" : request_.cluster;
    bool is_done_ = false;
    bool has_started_ = false;  // a node has accepted the stream
    // When waiting for a new token ends; none: no node has refused one since the last message.
    std::optional<Endpoints::Clock::time_point> token_due_at_;
    // These describe the current connection.
    bool has_message_ = false;
    bool has_delivered_ = false;
    std::string early_gap_;  // that came before `subscribed`
};

Asked StreamReader::run() {
    endpoints_.begin();
    while (true) {
        const bool can_renew = has_started_ && endpoints_.client().has_token_source();
        const std::string token = can_renew ? current_token() : "";
        Asked asked{.reply = connect(), .endpoint = endpoints_.current()};
        if (asked.reply.status == 401 && can_renew && wait_for_new_token(token)) {
            endpoints_.begin();
            continue;
        }
        if (is_done_ || Endpoints::Clock::now() >= end_at_ || endpoints_.stop().stop_requested()) {
            return asked;
        }
        Verdict& verdict = asked.verdict;
        verdict = judge(asked.reply, Repeat::harmless, false);
        // After a 200, the stream should have gone on.
        if (asked.reply.status != 200 && !verdict.again) {
            return asked;
        }
        if (std::exchange(has_delivered_, false)) {
            endpoints_.begin();
        }
        if (!endpoints_.next(asked) && !endpoints_.stop().stop_requested()) {
            verdict.reason = "no node could continue the stream: " +
                             (verdict.reason.empty() ? "disconnected" : verdict.reason);
            return asked;
        }
    }
}

std::string StreamReader::current_token() const {
    return endpoints_.client()
        .token({.timeout = endpoints_.attempt(), .end_at = end_at_, .stop = endpoints_.stop()})
        .token;
}

bool StreamReader::wait_for_new_token(const std::string& refused) {
    token_due_at_ = token_due_at_.value_or(Endpoints::Clock::now() + endpoints_.timeout());
    while (endpoints_.pause(milliseconds(200)) &&
           Endpoints::Clock::now() < std::min(*token_due_at_, end_at_)) {
        if (const std::string token = current_token(); !token.empty() && token != refused) {
            return true;
        }
    }
    return false;
}

server::HttpReply StreamReader::connect() {
    server::HttpQuestion question = request_.http();
    add_duration("heartbeat", heartbeat, question.target);
    add_parameter("cluster", cluster_, question.target);
    has_message_ = false;
    early_gap_.clear();
    Lines lines;
    const Lines::Sink take = [this](std::string_view line) { return take_line(line); };
    return endpoints_.client().ask(endpoints_.current(), question,
                                   {.timeout = opening_time(endpoints_),
                                    .silence = heartbeats_missed,
                                    .end_at = end_at_,
                                    .stop = endpoints_.stop(),
                                    .body_end_at = &end_at_},
                                   [&](std::string_view piece) { return lines.feed(piece, take); });
}

bool StreamReader::take_line(std::string_view line) {
    if (line.empty()) {
        return true;
    }
    Json message = parse_json(line);
    if (!member_of(message, "cursor").is_string()) {
        return false;
    }
    const bool is_first = !std::exchange(has_message_, true);
    if (is_first) {
        endpoints_.mark_served();
        has_started_ = true;
        token_due_at_.reset();
    }
    const std::string type = string_of(message, "type");
    // `cluster` makes a node begin with one of these two. The sink gets the stream as it is
    // without.
    if (is_first && type == "progress") {
        take_cluster(message);
        return true;
    }
    if (is_first && type == "gap" && request_.kind == Subscribe::Kind::events) {
        early_gap_ = line;
        return true;
    }
    if (!early_gap_.empty()) {
        message["cursor"] = request_.cursor;  // of `subscribed`
        const std::string gap = std::exchange(early_gap_, {});
        return deliver(message, message.dump()) && take_line(gap);
    }
    return take_cluster(message) ? deliver(message, message.dump()) : deliver(message, line);
}

bool StreamReader::take_cluster(Json& message) {
    if (!member_of(message, "cluster").is_string()) {
        return false;
    }
    cluster_ = string_of(message, "cluster");
    message.erase("cluster");
    return true;
}

bool StreamReader::deliver(const Json& message, std::string_view line) {
    request_.cursor = string_of(message, "cursor");
    has_delivered_ = true;
    if (request_.cluster.empty()) {
        is_done_ = !sink_(message, line);
    } else {
        Json named = message;
        named["cluster"] = cluster_;
        is_done_ = !sink_(named, named.dump());
    }
    return !is_done_;
}

}  // namespace

bool Lines::feed(std::string_view piece, const Sink& sink) {
    while (true) {
        const std::size_t end = piece.find('\n');
        if (begun_.size() + std::min(end, piece.size()) > line_bytes_max) {
            return false;
        }
        begun_ += piece.substr(0, end);
        if (end == std::string_view::npos) {
            return true;
        }
        piece.remove_prefix(end + 1);
        if (!sink(std::exchange(begun_, {}))) {
            return false;
        }
    }
}

// A paused node accepts connections, and one without a leader holds the request. So the next node
// gets its turn soon, and each round allows more time in case all are slow.
milliseconds opening_time(const Endpoints& endpoints) {
    if (endpoints.size() == 1) {
        return endpoints.attempt();
    }
    return std::min({endpoints.attempt(), heartbeat * (endpoints.round() + 1), heartbeats_missed});
}

Asked read_stream(const Subscribe& request, Endpoints& endpoints, const MessageSink& sink,
                  const Endpoints::Clock::time_point& end_at) {
    return StreamReader(request, endpoints, sink, end_at).run();
}

}  // namespace cairn::client
