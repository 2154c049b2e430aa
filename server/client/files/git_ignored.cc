#include "server/client/files/git_ignored.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <sstream>
#include <string_view>
#include <system_error>
#include <utility>

#include <strings.h>
#include <sys/mman.h>
#include <unistd.h>

#include "raft/base/descriptor.h"
#include "server/base/printable.h"
#include "server/client/files/ignore_rules.h"
#include "server/client/terminal/output.h"
#include "server/tools/external_command.h"

namespace cairn::client {
namespace {

namespace fs = std::filesystem;

// Only a rule for everything matches it.
constexpr const char* unspelled_name = "a name that no rule spells";

bool is_work_tree(const fs::path& folder) {
    std::error_code error;
    const fs::path git = folder / ".git";
    return fs::is_directory(git, error) ? fs::exists(git / "objects", error) || error
                                        : fs::exists(fs::symlink_status(git, error));
}

// Returns the nearest work tree at or above `folder`. The search also ends at `top`.
std::optional<fs::path> work_tree_of(fs::path folder, const fs::path& top = {}) {
    for (; folder != top && !is_work_tree(folder); folder = folder.parent_path()) {
        if (folder == folder.root_path()) {
            return std::nullopt;
        }
    }
    return folder;
}

// Leaves out the variables that choose another repository, as in a hook, or change git's input
// and output.
std::vector<std::string> git_environment() {
    std::vector<std::string> variables;
    for (char** each = environ; *each != nullptr; ++each) {
        const std::string_view variable = *each;
        if (!variable.starts_with("GIT_") || variable.starts_with("GIT_CONFIG")) {
            variables.emplace_back(variable);
        }
    }
    return variables;
}

bool read_captured(const Descriptor& file, std::string& bytes) {
    const off_t size = ::lseek(file.get(), 0, SEEK_END);
    bytes.resize(size < 0 ? 0 : static_cast<std::size_t>(size));
    return size >= 0 && ::pread(file.get(), bytes.data(), bytes.size(), 0) == size;
}

struct GitResult {
    std::set<std::string> paths;
    std::optional<std::string> fault;  // why `paths` may be incomplete; printable
    bool lacks_rules = false;          // an ignore file can't be read
};

// In `input` and in git's output, each path ends with a NUL byte.
GitResult run_git(const fs::path& work_tree, std::vector<std::string> words,
                  const std::string& input = {}) {
    const Descriptor in(::memfd_create("input", MFD_CLOEXEC));
    const Descriptor out(::memfd_create("output", MFD_CLOEXEC));
    const Descriptor err(::memfd_create("errors", MFD_CLOEXEC));
    if (!out.is_open() || !err.is_open() || !write_whole(in.get(), input) ||
        ::lseek(in.get(), 0, SEEK_SET) != 0) {
        return {.fault = system_error("can't run git")};
    }
    // A repository's configuration could name any program as its file system monitor.
    words.insert(words.begin(), {"git", "-C", work_tree.native(), "-c", "core.fsmonitor="});
    const server::ExternalCommand::Result ended =
        server::ExternalCommand{.words = std::move(words),
                                .time_limit = std::chrono::minutes(10),
                                .output = out.get(),
                                .errors = err.get(),
                                .input = in.get(),
                                .environment = git_environment()}
            .run({});
    std::string output;
    std::string errors;
    if (!read_captured(out, output) || !read_captured(err, errors)) {
        return {.fault = system_error("can't run git")};
    }
    GitResult result;
    std::istringstream paths(output);
    for (std::string path; std::getline(paths, path, '\0');) {
        result.paths.insert(path);
    }
    // Status 1 means that nothing is ignored. For an unreadable ignore file, git only warns.
    if (!errors.empty()) {
        result.fault = "git: " + server::in_quotes(errors.substr(0, errors.find('\n')), 200);
    } else if (ended.status == server::ExternalCommand::not_found_status) {
        result.fault = "can't run git: it is missing, or not executable";
    } else if (ended.status != 0 && ended.status != 1) {
        result.fault = "git " + ended.outcome.error().text;
    }
    return result;
}

// Returns no lines if the file can't be read.
std::vector<std::string> lines_of_git_file(const fs::path& path) {
    std::vector<std::string> lines;
    if (std::error_code error; fs::is_regular_file(path, error)) {
        std::ifstream file(path);
        for (std::string line; std::getline(file, line);) {
            lines.push_back(line.substr(0, line.find('\r')));
        }
    }
    return lines;
}

// Returns the value if the line sets this key. It understands only plain settings, without escapes.
std::optional<std::string> git_setting(std::string line, std::string_view key) {
    line.erase(0, line.find_first_not_of(" \t"));
    if (::strncasecmp(line.c_str(), key.data(), key.size()) != 0) {
        return std::nullopt;
    }
    line.erase(0, line.find_first_not_of(" \t=\"", key.size()));
    line.erase(line.find_last_not_of(" \t\"") + 1);
    return line;
}

// In a submodule or a linked work tree, .git is a file that leads there.
fs::path repository_of(const fs::path& work_tree) {
    constexpr std::string_view start = "gitdir: ";
    const std::vector<std::string> link = lines_of_git_file(work_tree / ".git");
    if (link.empty() || !link.front().starts_with(start)) {
        return work_tree / ".git";
    }
    const fs::path own = work_tree / link.front().substr(start.size());
    const std::vector<std::string> common = lines_of_git_file(own / "commondir");
    return common.empty() ? own : own / common.front();
}

// Returns the patterns of the user's global ignore file and of .git/info/exclude.
std::vector<std::string> patterns_outside(const fs::path& work_tree) {
    const auto variable = [](const char* name, const fs::path& otherwise) {
        const char* const value = ::secure_getenv(name);
        return value != nullptr && *value != '\0' ? fs::path(value) : otherwise;
    };
    const fs::path home = variable("HOME", "/");
    const fs::path repository = repository_of(work_tree);
    const fs::path folder = variable("XDG_CONFIG_HOME", home / ".config") / "git";
    fs::path global = folder / "ignore";
    for (const fs::path& settings :
         {folder / "config", variable("GIT_CONFIG_GLOBAL", home / ".gitconfig"),
          repository / "config"}) {
        for (const std::string& line : lines_of_git_file(settings)) {
            if (const std::optional<std::string> path = git_setting(line, "excludesfile")) {
                global = path->starts_with("~/") ? home / path->substr(2) : work_tree / *path;
            }
        }
    }
    std::vector<std::string> patterns = lines_of_git_file(global);
    const std::vector<std::string> local = lines_of_git_file(repository / "info/exclude");
    patterns.insert(patterns.end(), local.begin(), local.end());
    // IgnoreRules would let these override a .gitignore, which git doesn't.
    std::erase_if(patterns, [](const std::string& line) { return line.starts_with('!'); });
    return patterns;
}

// Maps paths within one work tree to the caller's paths that they decide.
using TreePaths = std::multimap<std::string, std::string>;

// Returns the paths that match an ignore rule, tracked or not, each with "./" in front.
GitResult match_ignore_rules(const fs::path& tree, const TreePaths& paths) {
    GitResult result;
    std::vector<std::string> patterns;
    if (is_work_tree(tree)) {
        std::string input;
        for (const auto& [path, rest] : paths) {
            input += "./" + path + '\0';  // a leading colon would be pathspec magic
        }
        // With the index, one path inside a submodule would make git fail.
        result = run_git(tree, {"check-ignore", "--no-index", "-z", "--stdin"}, input);
        if (!result.fault) {
            return result;
        }
        patterns = patterns_outside(tree);
    }
    Faults unreadable;
    IgnoreRules rules(tree, ".gitignore", patterns, unreadable);
    for (const auto& [path, rest] : paths) {
        if (std::error_code error; rules.excludes(path, fs::is_directory(tree / path, error))) {
            result.paths.insert("./" + path);
        }
    }
    result.lacks_rules = !unreadable.empty();
    return result;
}

// Returns the paths that a .gitmodules file declares.
std::vector<std::string> declared_submodules(const fs::path& folder) {
    std::vector<std::string> paths;
    for (const std::string& line : lines_of_git_file(folder / ".gitmodules")) {
        if (const std::optional<std::string> path = git_setting(line, "path")) {
            paths.push_back(*path);
        }
    }
    return paths;
}

}  // namespace

GitRules::GitRules(const std::string& directory) {
    std::error_code error;  // a folder that doesn't exist has no files
    root_ = fs::canonical(directory, error);
    top_ = error ? root_ : work_tree_of(root_).value_or(root_);
}

const GitRules::Tracked& GitRules::tracked_in(const fs::path& tree) {
    const auto [entry, is_new] = tracked_.try_emplace(tree);
    if (is_new && is_work_tree(tree)) {
        const GitResult listed = run_git(tree, {"ls-files", "-t", "-z"});
        entry->second.fault = listed.fault;
        for (const std::string& line : listed.paths) {  // each has a letter and a space in front
            const std::string path = line.substr(std::min<std::size_t>(line.size(), 2));
            entry->second.paths.insert(path);
            if (line.starts_with('S')) {
                entry->second.sparse.insert(path);
            }
        }
    }
    return entry->second;
}

std::set<std::string> GitRules::find_ignored(const std::vector<std::string>& paths) {
    if (root_.empty() || remaining_rules_) {
        return find_by_remaining_rules(paths);
    }
    std::error_code error;
    std::map<fs::path, TreePaths> by_tree;
    const auto add = [&](const fs::path& path, const fs::path& below, const std::string& rest) {
        if (const auto tree = work_tree_of(below.parent_path(), top_); tree && *tree != below) {
            by_tree[*tree].emplace(path.lexically_relative(*tree).native(), rest);
        }
    };
    for (const std::string& rest : paths) {
        // git takes no path that leads through a link, so each link on the way counts separately.
        fs::path real = root_;
        for (const fs::path& part : fs::path(rest)) {
            real /= part;
            if (fs::is_symlink(real, error)) {
                add(real, real, rest);
                real = fs::canonical(real, error);
            }
            if (real.empty()) {
                break;
            }
        }
        add(real, real, rest);
    }
    std::set<std::string> ignored;
    while (!by_tree.empty()) {
        // A nested work tree sorts after the one around it, to which it passes its paths on.
        const auto node = by_tree.extract(std::prev(by_tree.end()));
        const fs::path& tree = node.key();
        const GitResult matched = match_ignore_rules(tree, node.mapped());
        if (matched.lacks_rules) {
            doubt_ = "a .gitignore in " + server::printable(tree.native()) + " can't be read";
        }
        for (const auto& [path, rest] : node.mapped()) {
            const bool is_matched = matched.paths.contains("./" + path);
            if (!is_matched && tree == top_) {
                continue;
            }
            const auto& [tracked, sparse, fault] = tracked_in(tree);
            const auto below = tracked.lower_bound(path + '/');
            const bool is_tracked = tracked.contains(path) ||
                                    (below != tracked.end() && below->starts_with(path + '/'));
            if (!is_tracked && is_matched) {
                ignored.insert(rest);
                if (fault && !doubt_) {
                    doubt_ = "can't tell whether git tracks " + server::in_quotes(rest) +
                             ", which matches an ignore rule (" + *fault + ")";
                }
            } else if (tree != top_) {
                // A tracked file is ignored only if its whole repository is.
                add(is_tracked ? tree : tree / path, tree, rest);
            }
        }
    }
    return ignored;
}

// A pattern such as dist/* leaves the folder itself alone, and often a file that keeps it in git.
bool GitRules::ignores_whole_folder() {
    const std::optional<std::string> earlier_doubt = doubt_;
    std::vector<std::string> names{unspelled_name};
    bool ignores_all = !find_ignored(names).empty();
    std::error_code error;  // the caller reports a folder that can't be read
    for (fs::directory_iterator entry(root_, error);
         ignores_all && !error && entry != fs::directory_iterator(); entry.increment(error)) {
        const std::string name = entry->path().filename();
        if (name != ".gitignore" && name != ".gitkeep" && name != ".keep") {
            names.push_back(name);
        }
    }
    ignores_all = ignores_all && find_ignored(names).size() == names.size();
    doubt_ = earlier_doubt;
    return ignores_all;
}

void GitRules::drop_rules_for_whole_folder() {
    std::vector<std::string> patterns = patterns_outside(top_);
    for (fs::path folder = root_; folder != top_;) {
        folder = folder.parent_path();
        const std::vector<std::string> lines = lines_of_git_file(folder / ".gitignore");
        patterns.insert(patterns.begin(), lines.begin(), lines.end());
    }
    // A rule with a slash is about the layout of the sources, such as lib/.
    std::erase_if(patterns, [](const std::string& line) {
        return line.find('/', line.starts_with("**/") ? 3 : 0) != std::string::npos;
    });
    const auto is_for_all = [](const std::string& line) {
        return IgnoreRules::matches_any(line, {unspelled_name});
    };
    const std::vector<std::string> own = lines_of_git_file(root_ / ".gitignore");
    const bool has_own_for_all = std::ranges::any_of(own, is_for_all);
    if (has_own_for_all) {
        patterns.insert(patterns.end(), own.begin(), own.end());
    }
    std::erase_if(patterns, is_for_all);
    remaining_rules_.emplace(root_, has_own_for_all ? "" : ".gitignore", patterns, unreadable_);
}

std::set<std::string> GitRules::find_by_remaining_rules(const std::vector<std::string>& paths) {
    std::set<std::string> ignored;
    for (const std::string& rest : paths) {
        if (std::error_code error;
            remaining_rules_ &&
            remaining_rules_->excludes(rest, fs::is_directory(root_ / rest, error))) {
            ignored.insert(rest);
        }
    }
    return ignored;
}

std::set<std::string> GitRules::find_sparse(const std::vector<std::string>& paths) {
    std::set<std::string> found;
    for (const std::string& rest : paths) {
        if (tracked_in(top_).sparse.contains((root_ / rest).lexically_relative(top_))) {
            found.insert(rest);
        }
    }
    return found;
}

void GitRules::add_doubt(Faults& faults) const {
    if (!unreadable_.empty()) {
        faults.add("a .gitignore in " + server::printable(root_.native()) + " can't be read");
    }
    if (doubt_) {
        faults.add(*doubt_ + "; fix that, or decide with --exclude and --include-ignored");
    }
}

std::set<std::string> ignored_by_git(const std::string& directory,
                                     const std::vector<std::string>& paths) {
    return GitRules(directory).find_ignored(paths);
}

// It doesn't ask git, because an archive of a repository lacks its submodules too.
std::set<std::string> find_missing_submodules(const std::string& directory,
                                              const std::vector<std::string>& paths) {
    std::error_code error;
    const fs::path root = fs::canonical(directory, error);
    const fs::path top = work_tree_of(root).value_or(root);
    std::set<fs::path> folders;  // from the top to each path
    for (const std::string& rest : paths) {
        for (fs::path folder = root / rest; folder != top && folder != folder.root_path();) {
            folder = folder.parent_path();
            if (!folders.insert(folder).second) {
                break;
            }
        }
    }
    std::set<std::string> missing;
    for (const fs::path& folder : folders) {
        for (const std::string& declared : declared_submodules(folder)) {
            const fs::path module = folder / declared;
            if (folders.contains(module) && (fs::is_empty(module, error) || error)) {
                missing.insert(module.lexically_relative(root));
            }
        }
    }
    return missing;
}

std::string listed_paths(const std::set<std::string>& paths) {
    constexpr std::size_t shown_paths_max = 10;
    std::string text;
    auto path = paths.begin();
    for (std::size_t i = 0; i < shown_paths_max && path != paths.end(); ++i, ++path) {
        text += (i == 0 ? "" : ", ") + server::in_quotes(*path);
    }
    return path == paths.end()
               ? text
               : text + " and " + std::to_string(paths.size() - shown_paths_max) + " more";
}

}  // namespace cairn::client
