#include "server/client/values/follow.h"

#include <chrono>
#include <cstdlib>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/terminal/value_text.h"

namespace cairn::client {
namespace {

// Just under the default heartbeat of nodes.
constexpr std::chrono::milliseconds progress_interval{8'500};

// After a gap, a node sends the values that exist but not the deletions. This finds them.
class VanishedNames {
 public:
    explicit VanishedNames(const Subscribe& request)
        : knows_all_(request.cursor.empty() || request.cursor == "0") {}

    // Gives `sink` the messages that belong before this one. False: the sink ended the stream.
    bool take(const Json& message, const MessageSink& sink);

 private:
    std::set<std::string> existing_;
    std::set<std::string> unconfirmed_;  // existed before a gap, and haven't been listed since
    bool knows_all_;                     // false after --cursor: an earlier run got some names
};

bool VanishedNames::take(const Json& message, const MessageSink& sink) {
    const std::string type = string_of(message, "type");
    if (type == "gap") {
        unconfirmed_.merge(existing_);
        existing_.clear();
        if (!std::exchange(knows_all_, true)) {
            complain("changes since --cursor are lost, so some deleted names may not be reported");
        }
    } else if (type == "value") {
        std::string name = name_of(message);
        unconfirmed_.erase(name);
        if (member_of(message, "value").is_null() && !message.contains("value_base64")) {
            existing_.erase(name);
        } else {
            existing_.insert(std::move(name));
        }
    } else if (type == "synced") {
        const std::uint64_t index =
            std::strtoull(string_of(message, "cursor").c_str(), nullptr, 10);
        for (const std::string& name : std::exchange(unconfirmed_, {})) {
            // The cursor is that of all messages before `synced`.
            Json gone{{"type", "value"}};
            set_bytes(gone, "name", name);
            gone.update({{"value", nullptr}, {"index", index}, {"cursor", "0"}});
            if (!sink(gone, gone.dump())) {
                return false;
            }
        }
    }
    return true;
}

}  // namespace

Asked read_for_user(const Subscribe& request, Endpoints& endpoints, const MessageSink& sink) {
    using Clock = Endpoints::Clock;
    const bool is_watch = request.kind == Subscribe::Kind::watch;
    VanishedNames vanished(request);
    // A watch that resumes may have nothing else to show that it has started.
    const bool resumes = is_watch && !request.cursor.empty();
    Clock::time_point progress_at = resumes ? Clock::now() : Clock::now() + progress_interval;
    return read_stream(request, endpoints, [&](const Json& message, std::string_view line) {
        if (string_of(message, "type") == "progress" && Clock::now() < progress_at) {
            return true;
        }
        progress_at = Clock::now() + progress_interval;
        return (!is_watch || !request.is_prefix || vanished.take(message, sink)) &&
               sink(message, line);
    });
}

int follow(const Subscribe& request, std::uint64_t count, Session& session) {
    bool is_written = true;
    std::uint64_t counted = 0;  // messages, without those that only --json prints
    const Asked asked =
        read_for_user(request, session.endpoints, [&](const Json& message, std::string_view line) {
            is_written = print(session.json ? json_line(line) : message_text(message));
            return is_written && (!has_message_text(message) || ++counted != count);
        });
    if (asked.verdict.exit_status != exit_done) {
        return fail(session, asked, asked.verdict.reason);
    }
    return is_written ? exit_done : exit_refused;
}

}  // namespace cairn::client
