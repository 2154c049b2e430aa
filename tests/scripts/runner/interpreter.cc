#include "tests/scripts/runner/interpreter.h"

#include <algorithm>
#include <utility>

#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

// Returns the first access token in the text, or nothing.
std::string_view first_token_in(std::string_view text) {
    constexpr std::size_t secret_bytes = 43;
    constexpr std::string_view of_metrics = "abcdefghijklmnopqrstuvwxyz0123456789_";
    constexpr std::string_view of_tokens =
        "abcdefghijklmnopqrstuvwxyz0123456789_-ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    for (std::size_t at = text.find("cairn_"); at != std::string_view::npos;
         at = text.find("cairn_", at + 1)) {
        const std::string_view start =
            text.substr(at).starts_with("cairn_user.") ? "cairn_user." : "cairn_";
        const std::string_view secret = text.substr(at + start.size(), secret_bytes);
        if (secret.size() == secret_bytes && secret.find_first_not_of(of_tokens) == secret.npos &&
            secret.find_first_not_of(of_metrics) != secret.npos) {
            return text.substr(at, start.size() + secret_bytes);
        }
    }
    return {};
}

const ScriptCommand& find_script_command(const std::string& name) {
    for (const auto table :
         {request_commands(), plan_commands(), setup_commands(), file_commands()}) {
        for (const ScriptCommand& command : table) {
            if (command.name == name) {
                return command;
            }
        }
    }
    throw ScriptError("unknown command \"" + name + "\"; tests/scripts/README.md lists them");
}

std::string input_of(const Step& step, const Variables& variables) {
    std::string bytes;
    for (const std::string& line : step.input) {
        for (const std::string& copy : expand_ranges(line)) {
            bytes += expand(copy, variables, false);
            bytes += copy.ends_with("<NOEOL>") ? "" : "\n";
        }
    }
    return bytes;
}

Invocation invocation_of(const ScriptCommand& command, std::string_view arguments, const Step& step,
                         const Variables& variables) {
    using Takes = ScriptCommand::Takes;
    const Words split = split_words(arguments, command.takes == Takes::json_or_input);
    Invocation call{std::string(command.name), {}, expand(split.json, variables, true), {}};
    for (const std::string& word : split.words) {
        for (const std::string& copy : expand_ranges(word)) {
            call.words.push_back(expand(copy, variables, true));
        }
    }
    if (call.words.size() < command.words_min || call.words.size() > command.words_max) {
        throw ScriptError("wrong number of arguments; see tests/scripts/README.md");
    }
    if (!step.input.empty()) {
        if (command.takes == Takes::words) {
            throw ScriptError(call.name + " takes no input");
        }
        call.input = input_of(step, variables);
    }
    return call;
}

}  // namespace

ScriptState::ScriptState() {
    variables["dir"] = sandbox.root() + "/work";
}

void ScriptState::start_node(std::vector<std::string> arguments,
                             std::optional<std::uint64_t> memory_bytes) {
    if (node_) {
        throw ScriptError("the node has started; put its options before the first request");
    }
    node_ = std::make_unique<ScriptNode>(std::move(arguments),
                                         memory_bytes.value_or(std::uint64_t{4} << 30U),
                                         sandbox.root() + "/data");
    variables["node"] = node_->address();
    // The node's own first entries may become more or fewer. Writes without an effect follow them,
    // so that the indexes in the scripts stay the same.
    constexpr std::uint64_t last_padded_index = 9;
    const Json padding = client::parse_json(R"({"operations": [{"delete": {"name": "none"}}]})");
    const std::string chosen_store = std::exchange(store, "");
    do {
        if (const Response response = send("POST", "/v1/txn", padding); response.status != 200) {
            throw ScriptError("the new node refuses a write: " + response.body);
        }
    } while (client::number_of(last, "index") < last_padded_index);
    store = chosen_store;
    last = {};
    if (const std::filesystem::path log = sandbox.path_of("audit.log"); exists(log)) {
        shown_audit_bytes = file_size(log);
    }
}

ScriptNode& ScriptState::node() {
    if (!node_) {
        start_node({}, std::nullopt);
    }
    return *node_;
}

Request ScriptState::completed(Request request) const {
    const auto add = [&request](const char* name, const std::string& value) {
        if (!request.header(name)) {
            request.headers.emplace_back(name, value);
        }
    };
    if (!token.empty()) {
        add("Authorization", "Bearer " + token);
    }
    if (!store.empty()) {
        add("Cairn-Store", store);
    }
    if (!request.body.empty() && !request.target.starts_with("/v1/raw/")) {
        add("Content-Type", "application/json");
    }
    return request;
}

Response ScriptState::send(Request request) {
    Response response = Exchange(node(), completed(std::move(request))).finish();
    set_last(response.body);
    return response;
}

Response ScriptState::send(std::string method, std::string target, const Json& body) {
    return send({{{}, body.is_null() ? "" : body.dump()}, std::move(method), std::move(target)});
}

void ScriptState::set_last(std::string_view json) {
    last = client::parse_json(json);
    const std::string id = client::string_of(last, "id");
    if (const std::string secret = client::string_of(last, "token");
        !id.empty() && !secret.empty()) {
        tokens_by_id_[id] = secret;
    }
}

std::string ScriptState::mask_of(std::string_view secret) const {
    for (const auto& [name, value] : variables) {
        if (value == secret) {
            return "$" + name;
        }
    }
    return "$TOKEN";
}

std::string ScriptState::masked(std::string text) const {
    for (std::string found(first_token_in(text)); !found.empty(); found = first_token_in(text)) {
        text = replaced(std::move(text), found, mask_of(found));
    }
    for (const auto& [id, secret] : tokens_by_id_) {
        const std::string mask = mask_of(secret) + "_id";
        // A member has quotes if its id happens to look like a number.
        text = replaced(std::move(text), "=\"" + id + "\"", "=" + mask);
        text = replaced(std::move(text), id, mask);
    }
    text = replaced(std::move(text), sandbox.root() + "/work", "$dir");
    text = replaced(std::move(text), sandbox.root(), "$dir/..");
    return node_ ? replaced(std::move(text), node_->address(), "$node") : text;
}

Json object_of(const Invocation& call) {
    if (call.json.empty() && !call.input) {
        return Json::object();
    }
    Json object = client::parse_json(call.json + call.input.value_or(""));
    if (!object.is_object()) {
        throw ScriptError(call.name + " needs a valid JSON object");
    }
    return object;
}

Lines run_step(ScriptState& state, const Step& step) {
    std::string_view rest = step.command;
    const auto take_word = [&rest] {
        std::string word(rest.substr(0, rest.find(' ')));
        rest.remove_prefix(std::min(word.size() + 1, rest.size()));
        return word;
    };
    std::string name = take_word();
    std::string variable;
    if (rest.starts_with("= ")) {
        take_word();
        variable = std::exchange(name, take_word());
        state.last = {};
    }
    if (rest.contains("$node")) {
        state.node();
    }
    const ScriptCommand& command = find_script_command(name);
    Lines output = command.run(state, invocation_of(command, rest, step, state.variables));
    if (!variable.empty()) {
        const bool is_deletion = state.last.is_object() && state.last.contains("deleted_index");
        state.variables[variable] = text_at(state.last, is_deletion ? ".deleted_index" : ".index");
    }
    for (std::string& line : output) {
        line = state.masked(std::move(line));
    }
    return as_expectation(fold(output));
}

void check_for_tokens(std::string_view text, const std::string& what) {
    if (!first_token_in(text).empty()) {
        throw ScriptError("an access token is in " + what);
    }
}

}  // namespace cairn::scripts
