// The commands that send HTTP requests.
#include <array>
#include <utility>

#include "server/base/percent.h"
#include "tests/scripts/runner/interpreter.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

// `words` are the method, the target, headers and selectors.
std::pair<Request, Selection> parse_request(std::span<const std::string> words,
                                            const Invocation& call) {
    Request request{{{}, call.json + call.input.value_or("")}, words[0], words[1]};
    Selection selection;
    for (const std::string& word : words.subspan(2)) {
        const std::size_t colon = word.find(':');
        if (word.starts_with('.')) {
            selection.paths.push_back(word);
        } else if (word.starts_with('+')) {
            selection.headers.push_back(word.substr(1));
        } else if (colon != std::string::npos) {
            request.headers.emplace_back(word.substr(0, colon), word.substr(colon + 1));
        } else {
            throw ScriptError("\"" + word + "\" is none of Header:value, +Header and .member");
        }
    }
    return {std::move(request), std::move(selection)};
}

Lines run_request(ScriptState& state, const Invocation& call) {
    std::vector<std::string> words = call.words;
    words.insert(words.begin(), call.name);
    auto [request, selection] = parse_request(words, call);
    const Response response = state.send(std::move(request));
    return response_view(response, state.last, selection);
}

Lines run_start(ScriptState& state, const Invocation& call) {
    auto [request, selection] = parse_request(std::span(call.words).subspan(1), call);
    if (state.started.contains(call.words[0])) {
        throw ScriptError("the request " + call.words[0] + " isn't finished");
    }
    state.started.emplace(
        call.words[0],
        StartedRequest{{state.node(), state.completed(std::move(request))}, std::move(selection)});
    return {};
}

StartedRequest& started_request(ScriptState& state, const Invocation& call) {
    const auto found = state.started.find(call.words[0]);
    if (found == state.started.end()) {
        throw ScriptError("no request " + call.words[0] + " was started");
    }
    return found->second;
}

Lines run_poll(ScriptState& state, const Invocation& call) {
    state.node().settle();
    return {started_request(state, call).exchange.has_response() ? "done" : "waiting"};
}

Lines run_finish(ScriptState& state, const Invocation& call) {
    StartedRequest& started = started_request(state, call);
    const Response response = started.exchange.finish();
    state.set_last(response.body);
    Lines lines = response_view(response, state.last, started.selection);
    state.started.erase(call.words[0]);
    return lines;
}

Lines run_disconnect(ScriptState& state, const Invocation& call) {
    started_request(state, call);
    state.started.erase(call.words[0]);
    state.node().settle();
    return {};
}

Json operation_of(const std::string& word, const Invocation& call, const Json& members) {
    Json operation;
    const std::size_t equals = call.input ? word.size() : word.find('=');
    if (equals == std::string::npos && word.starts_with('-')) {
        operation["delete"] = client::with_bytes("name", word.substr(1));
    } else if (equals == std::string::npos) {
        throw ScriptError("\"" + word + "\" is neither NAME=VALUE nor -NAME");
    } else {
        Json& put = operation["put"] = members;
        client::set_bytes(put, "name", word.substr(0, equals));
        client::set_bytes(put, "value", call.input ? *call.input : word.substr(equals + 1));
    }
    return operation;
}

Lines run_put(ScriptState& state, const Invocation& call) {
    Json members = object_of({call.name, {}, call.json, {}});
    Json body;
    if (members.contains("comment")) {
        body["comment"] = members["comment"];
        members.erase("comment");
    }
    for (const std::string& word : call.words) {
        body["operations"].push_back(operation_of(word, call, members));
    }
    const Response response = state.send("POST", "/v1/txn", body);
    if (response.status != 200) {
        return response_view(response, state.last, {});
    }
    return {"index " + text_at(state.last, ".index")};
}

std::string for_query(std::string_view bytes) {
    std::string text;
    server::percent_encode_path(bytes, text);
    return text;
}

std::string listed_line(const Json& value, const std::vector<std::string>& paths) {
    Json rest = selected(value, paths);
    if (paths.empty()) {
        rest.erase("index");
    }
    for (const char* const shown : {"name", "name_base64", "value", "value_base64"}) {
        rest.erase(shown);
    }
    return quoted_if_needed(client::name_of(value)) + " = " +
           quoted_if_needed(client::value_bytes(value).value_or("")) +
           (rest.empty() ? "" : "  " + inline_view(rest));
}

// One line for each element of the list `member` on all pages. The words after the first are
// selectors, or more parameters for the query.
Lines read_list(ScriptState& state, const Invocation& call, std::string target, const char* member,
                std::string (*line_of)(const Json&, const std::vector<std::string>& paths)) {
    std::vector<std::string> paths;
    for (std::size_t at = 1; at < call.words.size(); ++at) {
        const std::string& word = call.words[at];
        if (word.starts_with('.')) {
            paths.push_back(word);
        } else if (word.contains('=')) {
            target += "&" + word;
        } else {
            throw ScriptError("\"" + word + "\" is neither .member nor parameter=value");
        }
    }
    Lines lines;
    std::optional<std::string> next;
    do {
        const Response response =
            state.send("GET", target + "&limit=1000" + (next ? "&after=" + for_query(*next) : ""));
        if (response.status != 200) {
            return response_view(response, state.last, {});
        }
        for (const Json& element : state.last.at(member)) {
            lines.push_back(line_of(element, paths));
        }
        next = client::bytes_of(state.last, "next");
    } while (next);
    return lines.empty() ? Lines{"(none)"} : lines;
}

Lines run_list(ScriptState& state, const Invocation& call) {
    const bool selects = call.words.size() > 1 && call.words.back().starts_with('.');
    return read_list(state, call,
                     "/v1/values?prefix=" + for_query(call.words.empty() ? "" : call.words[0]) +
                         (selects ? "&details=true" : ""),
                     "values", listed_line);
}

std::string change_line(const Json& change, const std::vector<std::string>& paths) {
    const Json rest = selected(change, paths.empty() ? std::vector<std::string>{"."} : paths);
    return client::string_of(change, "type") + " " + quoted_if_needed(client::name_of(change)) +
           (rest.empty() ? "" : "  " + inline_view(rest));
}

Lines run_changes(ScriptState& state, const Invocation& call) {
    const std::uint64_t index = std::stoull(call.words[0]);
    return read_list(
        state, call,
        "/v1/changes?since=" + std::to_string(index - 1) + "&until=" + std::to_string(index),
        "changes", change_line);
}

Lines run_token(ScriptState& state, const Invocation& call) {
    Request request{{}, "POST", "/v1/tokens"};
    Json body = object_of(call);
    body["name"] = call.words[0];
    for (const std::string& word : std::span(call.words).subspan(1)) {
        const std::size_t colon = word.find(':');
        Json grant = colon == std::string::npos
                         ? Json::object()
                         : client::with_bytes("prefix", word.substr(colon + 1));
        grant["access"] = word.substr(0, colon);
        body["grants"].push_back(std::move(grant));
    }
    request.body = body.dump();
    if (!state.first_token.empty()) {
        request.headers.emplace_back("Authorization", "Bearer " + state.first_token);
    }
    if (const Response response = state.send(std::move(request)); response.status != 201) {
        throw ScriptError("the node refuses the token: " + response.body);
    }
    state.variables[call.words[0]] = text_at(state.last, ".token");
    state.variables[call.words[0] + "_id"] = text_at(state.last, ".id");
    if (state.first_token.empty()) {
        state.token = state.first_token = state.variables[call.words[0]];
    }
    return {};
}

}  // namespace

Lines response_view(const Response& response, const Json& json, const Selection& selection) {
    std::string head = std::to_string(response.status);
    if (response.header("Idempotency-Replayed") == "true") {
        head += " (replayed)";
    }
    Lines lines{head};
    const std::string type = response.header("Content-Type").value_or("");
    if (type.starts_with("application/problem+json") && json.is_object()) {
        // The status and the reason determine the members that are left out.
        Json problem = selected(json, selection.paths);
        for (const char* const member : {"type", "title", "status", "code", "reason"}) {
            problem.erase(member);
        }
        lines = block_view(head + " " + client::string_of(json, "reason"), problem);
    } else if (type.starts_with("application/json") && json.is_structured()) {
        lines = block_view(head, selected(json, selection.paths));
    } else if (selection.paths.empty()) {
        const Lines body = spell_lines(response.body);
        lines.insert(lines.end(), body.begin(), body.end());
    }
    for (const std::string& name : selection.headers) {
        lines.push_back(name + ": " + spell(response.header(name).value_or("(none)")));
    }
    return lines;
}

std::span<const ScriptCommand> request_commands() {
    using enum ScriptCommand::Takes;
    static constexpr auto commands = std::to_array<ScriptCommand>({
        {"GET", 1, any_number, json_or_input, run_request},
        {"HEAD", 1, any_number, json_or_input, run_request},
        {"PUT", 1, any_number, json_or_input, run_request},
        {"POST", 1, any_number, json_or_input, run_request},
        {"PATCH", 1, any_number, json_or_input, run_request},
        {"DELETE", 1, any_number, json_or_input, run_request},
        {"start", 3, any_number, json_or_input, run_start},
        {"poll", 1, 1, words, run_poll},
        {"finish", 1, 1, words, run_finish},
        {"disconnect", 1, 1, words, run_disconnect},
        {"put", 1, any_number, json_or_input, run_put},
        {"list", 0, any_number, words, run_list},
        {"changes", 1, any_number, words, run_changes},
        {"token", 1, any_number, json_or_input, run_token},
    });
    return commands;
}

}  // namespace cairn::scripts
