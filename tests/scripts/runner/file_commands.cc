// The commands for the files in a script's directory.
#include <array>
#include <filesystem>
#include <map>

#include "tests/scripts/runner/interpreter.h"
#include "tests/scripts/runner/script_error.h"

namespace cairn::scripts {
namespace {

namespace fs = std::filesystem;

Lines run_write(ScriptState& state, const Invocation& call) {
    for (const std::string& path : call.words) {
        write_bytes(state.sandbox.path_of(path), call.input.value_or(""));
    }
    return {};
}

Lines run_show(ScriptState& state, const Invocation& call) {
    const fs::path path = state.sandbox.path_of(call.words[0]);
    if (!fs::exists(path)) {
        return {"(no file)"};
    }
    const std::string bytes = read_bytes(path);
    return bytes.empty() ? Lines{"(empty file)"} : spell_lines(bytes);
}

std::string tree_entry(const fs::directory_entry& entry) {
    if (entry.is_symlink()) {
        return " -> " + spell(fs::read_symlink(entry).string());
    }
    const auto bits = static_cast<unsigned>(entry.status().permissions());
    const std::string mode =
        std::to_string(100 * (bits >> 6U & 7U) + 10 * (bits >> 3U & 7U) + (bits & 7U));
    if (!entry.is_regular_file()) {
        return (entry.is_directory() ? "/ " : " (special) ") + mode;
    }
    return " " + mode + " " + quoted_if_needed(read_bytes(entry));
}

Lines run_tree(ScriptState& state, const Invocation& call) {
    const fs::path top = state.sandbox.path_of(call.words.empty() ? "." : call.words[0]);
    if (!fs::exists(top)) {
        return {"(no directory)"};
    }
    std::map<std::string, std::string> entries;
    for (const fs::directory_entry& entry : fs::recursive_directory_iterator(top)) {
        entries[entry.path().lexically_relative(top)] = tree_entry(entry);
    }
    Lines lines;
    for (const auto& [path, text] : entries) {
        lines.push_back(spell(path) + text);
    }
    return lines.empty() ? Lines{"(empty directory)"} : lines;
}

Lines run_mkdir(ScriptState& state, const Invocation& call) {
    for (const std::string& path : call.words) {
        fs::create_directories(state.sandbox.path_of(path));
    }
    return {};
}

Lines run_remove(ScriptState& state, const Invocation& call) {
    for (const std::string& path : call.words) {
        if (fs::remove_all(state.sandbox.path_of(path)) == 0) {
            throw ScriptError(path + " doesn't exist");
        }
    }
    return {};
}

Lines run_chmod(ScriptState& state, const Invocation& call) {
    const std::string& mode = call.words[0];
    if (mode.size() != 3 || mode.find_first_not_of("01234567") != std::string::npos) {
        throw ScriptError("chmod needs three octal digits");
    }
    fs::permissions(state.sandbox.path_of(call.words[1]),
                    static_cast<fs::perms>(std::stoul(mode, nullptr, 8)));
    return {};
}

Lines run_symlink(ScriptState& state, const Invocation& call) {
    const fs::path link = state.sandbox.path_of(call.words[1]);
    state.sandbox.path_of(link.parent_path() / call.words[0]);  // throws if the target is outside
    fs::create_directories(link.parent_path());
    fs::create_symlink(call.words[0], link);
    return {};
}

// The node sends a response only after its line is in the file.
Lines run_audit(ScriptState& state, const Invocation& call) {
    const std::string bytes = read_bytes(state.sandbox.path_of("audit.log"));
    check_for_tokens(bytes, "the audit log");
    const std::size_t end = bytes.rfind('\n') + 1;
    Lines lines;
    for (const std::string& line :
         split_lines(bytes.substr(state.shown_audit_bytes, end - state.shown_audit_bytes))) {
        const Lines view = block_view("-", selected(client::parse_json(line), call.words));
        lines.insert(lines.end(), view.begin(), view.end());
    }
    state.shown_audit_bytes = end;
    return lines.empty() ? Lines{"(none)"} : lines;
}

}  // namespace

std::span<const ScriptCommand> file_commands() {
    using enum ScriptCommand::Takes;
    static constexpr auto commands = std::to_array<ScriptCommand>({
        {"write", 1, any_number, input, run_write},
        {"show", 1, 1, words, run_show},
        {"tree", 0, 1, words, run_tree},
        {"mkdir", 1, any_number, words, run_mkdir},
        {"remove", 1, any_number, words, run_remove},
        {"chmod", 2, 2, words, run_chmod},
        {"symlink", 2, 2, words, run_symlink},
        {"audit", 0, any_number, words, run_audit},
    });
    return commands;
}

}  // namespace cairn::scripts
