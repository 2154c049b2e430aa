#include "server/gateway/formats/socket_shorthands.h"

#include <algorithm>
#include <array>
#include <utility>

#include <nlohmann/json.hpp>

namespace cairn::server {
namespace {

using nlohmann::json;

// Expands "watch":"a" and "watch":{"name":"a"}, and the same for "events".
bool expand_kind(json& message) {
    const char* const kind = message.contains("watch") ? "watch" : "events";
    if (!message.contains(kind) || message.contains("subscribe")) {
        return false;
    }
    json subscribe = message[kind].is_string() ? json{{"name", message[kind]}} : message[kind];
    if (!subscribe.is_object() || subscribe.contains("kind")) {
        return false;
    }
    // A folder could mean its values, as in a path, or one name, as in "subscribe".
    const bool is_folder =
        message[kind].is_string() && message[kind].get<std::string>().ends_with('/');
    if (is_folder && !message.contains("prefix")) {
        return false;
    }
    subscribe["kind"] = kind;
    message.erase(kind);
    message["subscribe"] = std::move(subscribe);
    return true;
}

// Moves options from beside "subscribe" into it, and expands "prefix":"app/".
bool expand_options(json& message) {
    if (!message.contains("subscribe") || !message["subscribe"].is_object()) {
        return false;
    }
    json& subscribe = message["subscribe"];
    bool has_changed = false;
    for (const char* const option : {"prefix", "cursor"}) {
        if (message.contains(option) && !subscribe.contains(option)) {
            subscribe[option] = std::move(message[option]);
            has_changed = message.erase(option) != 0;
        }
    }
    if (subscribe.contains("prefix") && subscribe["prefix"].is_string() &&
        !subscribe.contains("name") && !subscribe.contains("name_base64")) {
        subscribe["name"] = std::exchange(subscribe["prefix"], true);
        has_changed = true;
    }
    return has_changed;
}

// Expands true, the id of the subscription, and [], which is PHP's empty map.
bool expand_unsubscribe(json& message) {
    if (!message.contains("unsubscribe")) {
        return false;
    }
    const json given = message["unsubscribe"];
    if (given.is_number_unsigned() && message.value("id", given) == given) {
        message["id"] = given;
    } else if (given != true && given != json::array()) {
        return false;
    }
    message["unsubscribe"] = json::object();
    return true;
}

}  // namespace

bool expand_shorthands(json& message) {
    // A subscription ignores a name beside it, and would follow something else than was meant.
    if (message.contains("name") || message.contains("name_base64")) {
        return false;
    }
    const bool had_kind = expand_kind(message);
    return expand_options(message) || had_kind || expand_unsubscribe(message);
}

std::string_view example_for(const json& message) {
    const auto has = [&](const char* name) { return message.contains(name); };
    if (has("unsubscribe")) {
        return R"( To end subscription 1, send {"id":1,"unsubscribe":{}}.)";
    }
    if (std::ranges::any_of(std::array{"subscribe", "watch", "events", "prefix"}, has)) {
        return R"( To follow a value, send {"id":1,"subscribe":{"kind":"watch","name":"a"}}.)"
               R"( For a folder, add "prefix":true to "subscribe".)";
    }
    if (has("get")) {
        return R"( To read a value, send {"id":1,"operations":[{"get":{"name":"a"}}]}.)";
    }
    return R"( To write text, send {"id":1,"operations":[{"put":{…}}]}.)";
}

}  // namespace cairn::server
