#include "server/client/processes/transaction_feed.h"

#include <chrono>
#include <cstdlib>
#include <string_view>
#include <utility>
#include <vector>

#include "server/client/api/reason.h"
#include "server/client/api/stream.h"
#include "server/client/api/value_requests.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

std::uint64_t cursor_index(const Json& message) {
    return std::strtoull(string_of(message, "cursor").c_str(), nullptr, 10);
}

std::string deletion_message(const std::string& name, std::uint64_t index) {
    Json message{{"type", "value"}};
    set_bytes(message, "name", name);
    message.update({{"value", nullptr}, {"index", index}});
    return message.dump();
}

// Turns the two streams into batches.
class BatchReader {
 public:
    // False ends the stream.
    using Sink = std::function<bool(ValueBatch)>;

    BatchReader(std::string prefix, Endpoints& endpoints, Sink sink)
        : request_{.name = std::move(prefix), .is_prefix = true},
          endpoints_(endpoints),
          sink_(std::move(sink)) {}

    // Passes on how the current values differ from those that the sink has.
    Asked read_values();
    // Continues from there. After a gap, it ends with exit_done.
    Asked read_changes();
    bool has_values() const { return has_values_; }

 private:
    // With the content, because a cluster that was set up anew gives out the same indexes.
    using Versions = std::map<std::string, std::pair<std::uint64_t, std::size_t>>;

    static void note(Json message, ValueBatch& batch, Versions& versions);

    Subscribe request_;
    Endpoints& endpoints_;
    Sink sink_;
    Versions known_;  // as the sink has them
    bool has_values_ = false;
};

void BatchReader::note(Json message, ValueBatch& batch, Versions& versions) {
    const std::string name = name_of(message);
    const std::optional<std::string> bytes = value_bytes(message);
    if (!bytes || message["type"] == "deleted") {  // that event has the last value
        versions.erase(name);
        batch.set(name, deletion_message(name, cursor_index(message)));
        return;
    }
    versions[name] = {number_of(message, "index"), std::hash<std::string>()(*bytes)};
    message["type"] = "value";
    message.erase("cursor");
    message.erase("prev_value");
    batch.set(name, message.dump());
}

Asked BatchReader::read_values() {
    request_.kind = Subscribe::Kind::watch;
    request_.cursor.clear();
    ValueBatch all;
    Versions current;
    return read_stream(request_, endpoints_, [&](const Json& message, std::string_view) {
        const std::string type = string_of(message, "type");
        if (type == "gap") {
            all = {};
            current.clear();
        } else if (type == "value") {
            note(message, all, current);
        }
        if (type != "synced") {
            return true;
        }
        ValueBatch changed{.index = cursor_index(message)};
        for (const auto& [name, version] : current) {
            if (const auto old = known_.find(name); old == known_.end() || old->second != version) {
                changed.set(name, std::move(all.messages[name]));
            }
        }
        for (const auto& [name, version] : known_) {
            if (!current.contains(name)) {
                changed.set(name, deletion_message(name, changed.index));
            }
        }
        known_ = std::move(current);
        request_.cursor = string_of(message, "cursor");
        has_values_ = true;
        sink_(std::move(changed));
        return false;
    });
}

Asked BatchReader::read_changes() {
    request_.kind = Subscribe::Kind::events;
    std::vector<Json> open;  // the events of a transaction that may have more
    const auto close = [&] {
        ValueBatch batch{.index = cursor_index(open.front())};
        for (Json& event : std::exchange(open, {})) {
            note(std::move(event), batch, known_);
        }
        return sink_(std::move(batch));
    };
    return read_stream(request_, endpoints_, [&](const Json& message, std::string_view) {
        const std::string type = string_of(message, "type");
        if (type == "gap" ||
            (!open.empty() && cursor_index(message) > cursor_index(open.front()) && !close())) {
            return false;
        }
        if (type == "created" || type == "updated" || type == "deleted") {
            open.push_back(message);
        }
        // A cursor such as "42.3" is within a transaction. If the rest of that is outside the
        // prefix, only the next message, at the latest `progress`, shows that it is complete.
        const bool is_within = string_of(message, "cursor").find('.') != std::string::npos;
        return open.empty() || is_within || close();
    });
}

}  // namespace

void ValueBatch::set(const std::string& name, std::string message) {
    std::string& held = messages[name];
    bytes = bytes - held.size() + message.size();
    held = std::move(message);
}

void ValueBatch::add(ValueBatch later) {
    for (auto& [name, message] : later.messages) {
        set(name, std::move(message));
    }
    index = later.index;
}

TransactionFeed::TransactionFeed(const std::string& prefix, const Endpoints& endpoints,
                                 Patience patience, std::function<void()> wake)
    : wake_(std::move(wake)), thread_([=, this](const std::stop_token& stop) {
          follow(prefix, endpoints.copy(endpoints.timeout(), stop), patience);
      }) {}

std::optional<ValueBatch> TransactionFeed::take() {
    const std::lock_guard lock(mutex_);
    taken_.notify_one();
    return std::exchange(waiting_, std::nullopt);
}

std::optional<Asked> TransactionFeed::failure() {
    const std::lock_guard lock(mutex_);
    return waiting_ ? std::nullopt : failure_;
}

bool TransactionFeed::publish(ValueBatch batch, const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    if (!taken_.wait(lock, stop,
                     [this] { return !waiting_ || waiting_->bytes < waiting_bytes_max; })) {
        return false;
    }
    (waiting_ ? *waiting_ : waiting_.emplace()).add(std::move(batch));
    wake_();
    return true;
}

void TransactionFeed::follow(const std::string& prefix, Endpoints endpoints, Patience patience) {
    bool is_first = true;
    bool is_lost = false;
    std::string reported;
    Endpoints::Clock::time_point reported_at;
    BatchReader reader(prefix, endpoints, [&](ValueBatch batch) {
        if (std::exchange(is_lost, false)) {
            complain("following changes again");
        }
        const bool is_news = std::exchange(is_first, false) || !batch.messages.empty();
        return !is_news || publish(std::move(batch), endpoints.stop());
    });
    while (!endpoints.stop().stop_requested()) {
        Asked asked = reader.read_values();
        if (asked.verdict.exit_status == exit_done && !endpoints.stop().stop_requested()) {
            asked = reader.read_changes();
        }
        if (asked.verdict.exit_status == exit_done || endpoints.stop().stop_requested()) {
            continue;
        }
        if (patience == Patience::timeout || !reader.has_values()) {
            const std::lock_guard lock(mutex_);
            failure_ = std::move(asked);
            wake_();
            return;
        }
        // A refusal needs somebody to act, so an earlier message about an outage isn't enough.
        const bool is_due = !is_lost ||
                            (!asked.verdict.again && asked.verdict.reason != reported) ||
                            Endpoints::Clock::now() >= reported_at + std::chrono::minutes(1);
        // `endpoints` has already reported a suspension.
        if (problem_reason(asked.reply) != Reason::store_suspended && is_due) {
            is_lost = true;
            reported = asked.verdict.reason;
            reported_at = Endpoints::Clock::now();
            complain("can't follow changes, and will keep trying: " + asked.verdict.reason);
        }
        // A node that refuses the token responds at once.
        const bool may_recover = asked.verdict.again || endpoints.client().has_token_source();
        (void)endpoints.pause(std::chrono::seconds(may_recover ? 1 : 10));
    }
}

}  // namespace cairn::client
