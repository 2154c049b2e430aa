// The commands for the routes that undo, revert, copy, rename and sync. They follow the pages and
// steps as server/docs/changes.md describes, and show one short line for each name.
#include <array>
#include <utility>

#include "tests/scripts/runner/interpreter.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

// The parts of one or more responses, as lines.
struct Outline {
    void add(const Json& response) {
        for (const Json& entry : client::member_of(response, "changes")) {
            changes.push_back(client::string_of(entry, "type") + " " + name_in(entry));
        }
        for (const Json& entry : client::member_of(response, "skipped")) {
            skipped.push_back("skipped " + name_in(entry) + ": " + text_at(entry, ".reason"));
        }
        for (const Json& entry : client::member_of(response, "conflicts")) {
            conflicts.push_back("conflict " + name_in(entry) + ": " + text_at(entry, ".reason"));
        }
        if (response.contains("refusal")) {
            const Json shown = selected(response["refusal"], {".status", ".reason", ".failed"});
            refusals.push_back("refusal " + members_view(shown));
        }
        unchanged += client::number_of(response, "unchanged");
    }
    // The first line has `head`, and those members of the last response that describe the plan.
    void append_to(Lines& lines, const std::string& head, const Json& last) const {
        Json summary = selected(last, {".index", ".to", ".needs_steps", ".truncated"});
        if (unchanged != 0) {
            summary["unchanged"] = unchanged;
        }
        lines.push_back(block_view(head, summary).front());
        for (const Lines* const part : {&changes, &skipped, &conflicts, &refusals}) {
            lines.insert(lines.end(), part->begin(), part->end());
        }
    }
    static std::string name_in(const Json& entry) {
        return quoted_if_needed(client::name_of(entry));
    }

    Lines changes;
    Lines skipped;
    Lines conflicts;
    Lines refusals;
    std::uint64_t unchanged = 0;
};

// Passes on what the next page or step needs from `response`. Returns whether that has a `next`.
bool continue_after(const Json& response, Json& request) {
    if (response.contains("steps")) {
        request["steps"] = response["steps"];
    }
    request.erase("after");
    request.erase("after_base64");
    const std::optional<std::string> next = client::bytes_of(response, "next");
    if (next) {
        client::set_bytes(request, "after", *next);
    }
    return next.has_value();
}

struct Preview {
    Outline outline;
    std::size_t pages = 0;
    Lines failure;  // the response that ended it; empty: none

    std::string head() const { return pages == 1 ? "1 page" : std::to_string(pages) + " pages"; }
};

// Afterwards `request` has the plan's moments, and the last `steps`.
Preview read_pages(ScriptState& state, const std::string& route, Json& request) {
    Preview preview;
    request["dry_run"] = true;
    do {
        const Response response = state.send("POST", "/v1/" + route, request);
        if (response.status != 200) {
            preview.failure = response_view(response, state.last, {});
            break;
        }
        const Json& index = state.last.at("index");
        if (++preview.pages > 1 && index != request["planned_at"]) {
            throw ScriptError("the pages of a plan have different indexes");
        }
        request["planned_at"] = index;
        if (route == "revert") {
            request["to"] = state.last.at("to");
        }
        preview.outline.add(state.last);
    } while (continue_after(state.last, request));
    request.erase("dry_run");
    return preview;
}

// Returns whether it succeeded.
bool apply_plan(ScriptState& state, const std::string& route, const Json& request, Lines& lines) {
    const Response response = state.send("POST", "/v1/" + route, request);
    if (response.status != 200) {
        const Lines failure = response_view(response, state.last, {});
        lines.insert(lines.end(), failure.begin(), failure.end());
        return false;
    }
    Outline outline;
    outline.add(state.last);
    outline.append_to(lines, "200", state.last);
    return true;
}

Lines run_apply(ScriptState& state, const Invocation& call) {
    Lines lines;
    apply_plan(state, call.words[0], object_of(call), lines);
    return lines;
}

Lines run_pages(ScriptState& state, const Invocation& call) {
    Json request = object_of(call);
    const Preview preview = read_pages(state, call.words[0], request);
    Lines lines = preview.failure;
    if (lines.empty()) {
        preview.outline.append_to(lines, preview.head(), state.last);
    }
    return lines;
}

Lines run_steps(ScriptState& state, const Invocation& call) {
    Json request = object_of(call);
    const Json step_limit = client::member_of(request, "limit");
    request["limit"] = call.words.size() > 1 ? std::stoul(call.words[1]) : 1000;
    request["steps"] = true;
    const Preview preview = read_pages(state, call.words[0], request);
    if (!preview.failure.empty()) {
        return preview.failure;
    }
    // The steps show the changes.
    const Outline obstacles{.conflicts = preview.outline.conflicts,
                            .refusals = preview.outline.refusals};
    Lines lines;
    obstacles.append_to(lines, preview.head(), state.last);
    request.erase("limit");
    if (!step_limit.is_null()) {
        request["limit"] = step_limit;
    }
    const bool may_apply = obstacles.conflicts.empty() && obstacles.refusals.empty();
    while (may_apply && state.last.contains("steps") &&
           apply_plan(state, call.words[0], request, lines)) {
        continue_after(state.last, request);
    }
    return lines;
}

}  // namespace

std::span<const ScriptCommand> plan_commands() {
    using enum ScriptCommand::Takes;
    static constexpr auto commands = std::to_array<ScriptCommand>({
        {"apply", 1, 1, json_or_input, run_apply},
        {"pages", 1, 1, json_or_input, run_pages},
        {"steps", 1, 2, json_or_input, run_steps},
    });
    return commands;
}

}  // namespace cairn::scripts
