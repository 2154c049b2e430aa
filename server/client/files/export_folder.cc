#include "server/client/files/export_folder.h"

#include <algorithm>
#include <climits>
#include <cstdlib>
#include <filesystem>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "raft/disk/file_system.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/files/exclude_checks.h"
#include "server/client/files/file_batch.h"
#include "server/client/files/folder_writer.h"
#include "server/client/files/git_ignored.h"
#include "server/client/files/ignore_rules.h"
#include "server/client/files/write_checks.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/faults.h"
#include "server/client/terminal/output.h"
#include "server/client/values/change.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

using server::FileAccess;

class FolderExport {
 public:
    FolderExport(const FolderOptions& options, StoredValues values, Session& session)
        : options_(options),
          values_(std::move(values)),
          session_(session),
          folder_(options.directory, options.uses_umask),
          rules_(options.root(), ignore_file_name, options.excluded, faults_) {}

    int run(std::string_view diff);

 private:
    using Found = FolderWriter::Found;

    // The values that need a change, with what is at their path now.
    std::map<std::string, Found> compare();
    bool is_served_by_link(const std::string& rest, const Found& found);
    void find_pruned();
    void check_emptiness();
    // Why `found` keeps the file from being written; none if it doesn't.
    std::optional<std::string> obstacle(const std::string& rest, const Found& found) const;
    // These plan a change and return an error if it would fail.
    server::Expected<> plan_update(const std::string& rest);
    server::Expected<> plan_creation(const std::string& rest, const Found& found);
    server::Expected<> pass_on_access(const std::string& rest, bool changes_kind);
    void plan(const std::map<std::string, Found>& differing);
    bool is_in_history(const std::string& rest);
    void spare_ignored_files(const std::map<std::string, Found>& differing);

    server::Expected<> write(const FileChange& change, FileBatch& batch);
    void write_all();
    void remove_leftovers() const;
    void remove_emptied_folders() const;
    void verify();

    void check(const server::Expected<>& planned) {
        if (!planned && planned.error().text != last_fault_) {  // one folder can stop many files
            faults_.add(last_fault_ = planned.error().text);
        }
    }
    void refuse(const std::string& rest, const std::string& reason) {
        faults_.add(server::in_quotes(options_.prefix + rest) + " can't be a file: " + reason);
    }

    const FolderOptions& options_;
    StoredValues values_;
    Session& session_;
    FolderWriter folder_;
    Faults faults_;
    std::string last_fault_;
    IgnoreRules rules_;
    CreationChecks creations_;
    DiskSpace space_;
    std::set<std::string> linked_;  // the paths that links with a value lead through
    std::set<std::string> pruned_;
    std::set<std::string> kept_;  // has no value, but --prune leaves it
    std::set<std::string> folders_;
    std::map<std::string, FileAccess> access_;  // for the file or folder that replaces a path
    std::set<std::string> overwritten_;         // in place
    std::vector<FileChange> changes_;           // deletions first, which can make room
    Untouched untouched_;
    std::size_t asked_count_ = 0;  // by is_in_history()
};

// The paths that are in the folder `rest`. '0' is the character after the slash.
std::vector<std::string> paths_below(const std::set<std::string>& paths, const std::string& rest) {
    return {paths.lower_bound(rest + "/"), paths.lower_bound(rest + "0")};
}

bool contains_working_directory(const std::string& directory) {
    std::error_code error;  // a folder that doesn't exist contains nothing
    const std::filesystem::path folder = std::filesystem::canonical(directory, error);
    return !error &&
           std::ranges::mismatch(folder, std::filesystem::current_path(error)).in1 == folder.end();
}

// Succeeds if `directory` is a folder or can become one.
server::Expected<> check_directory(std::string directory) {
    directory.erase(std::max<std::size_t>(directory.find_last_not_of('/') + 1, 1));
    std::error_code error;
    if (std::filesystem::is_directory(directory, error)) {
        return {};
    }
    if (std::filesystem::exists(std::filesystem::symlink_status(directory, error))) {
        return server::Error::refused(server::in_quotes(directory) + " is a file, not a folder");
    }
    return check_creation(directory);
}

// Whether the path will have its value, although nothing is written through its link.
bool FolderExport::is_served_by_link(const std::string& rest, const Found& found) {
    const FolderWriter::Route route = folder_.follow(rest);
    linked_.insert(route.steps.begin(), route.steps.end());
    const auto target = route.target ? values_.find(*route.target) : values_.end();
    return target == values_.end() ? found.is_equal
                                   : target->second.bytes == values_.at(rest).bytes;
}

std::map<std::string, FolderExport::Found> FolderExport::compare() {
    std::map<std::string, Found> differing;
    // Paths can share a file without a link, such as on a file system that ignores case.
    std::map<std::pair<dev_t, ino_t>, const StoredValues::value_type*> by_file;
    for (const auto& entry : values_) {
        const auto& [rest, value] = entry;
        if (const auto reason = path_fault(rest)) {
            refuse(rest, *reason);
            continue;
        }
        if (const auto below = values_.lower_bound(rest + "/");
            below != values_.end() && below->first.starts_with(rest + "/")) {
            refuse(rest,
                   "it is also the folder of " + server::in_quotes(options_.prefix + below->first));
            continue;
        }
        server::Expected<Found> found = folder_.look(rest, value.bytes);
        if (!found) {
            check(found.error());
            continue;
        }
        if (found->kind == Found::Kind::file && found->rest == rest &&
            found->status.st_nlink == 1) {
            const auto* const first =
                by_file.try_emplace({found->status.st_dev, found->status.st_ino}, &entry)
                    .first->second;
            if (first->second.bytes != value.bytes) {
                refuse(rest, "it is the same file as " + server::in_quotes(first->first));
            }
        }
        if (found->kind == Found::Kind::link ? is_served_by_link(rest, *found) : found->is_equal) {
            ++untouched_.equal;
        } else {
            differing.emplace_hint(differing.end(), rest, *std::move(found));
        }
    }
    return differing;
}

void FolderExport::find_pruned() {
    if (contains_working_directory(options_.directory)) {
        faults_.add("--prune doesn't delete files in the current folder or above it; if " +
                    server::in_quotes(options_.directory) + " is the right one, change to another");
        return;
    }
    const server::Expected<FolderWriter::Listing> listing = folder_.list(rules_);
    if (!listing) {
        faults_.add(listing.error().text);
        return;
    }
    kept_.insert(listing->skipped.begin(), listing->skipped.end());
    folders_.insert(listing->folders.begin(), listing->folders.end());
    for (const std::string& rest : listing->files) {
        if (!values_.contains(rest)) {
            (linked_.contains(rest) ? kept_ : pruned_).insert(rest);
        }
    }
}

// Refuses to delete every file, unless that is clearly meant.
void FolderExport::check_emptiness() {
    if (!values_.empty() || pruned_.empty()) {
        return;
    }
    const std::string cause = "there are no values under " + server::in_quotes(options_.prefix);
    if (!options_.allow_empty) {  // most likely a misspelled prefix, or a cluster without its data
        faults_.add(cause + ", so --prune would delete every file; if you want that, add " +
                    "--allow-empty");
        return;
    }
    // Under `watch --exec`, nobody has chosen this moment. The option then covers values that were
    // deleted, but not a cluster that has lost them, which also has no history of them.
    if (std::getenv("CAIRN_INDEX") == nullptr) {  // NOLINT(concurrency-mt-unsafe)
        return;
    }
    constexpr std::size_t asked_max = 20;
    auto rest = pruned_.begin();
    for (std::size_t i = 0; i < asked_max && rest != pruned_.end(); ++i, ++rest) {
        const auto [asked, history] =
            call(session_.endpoints, ListVersions{options_.prefix + *rest});
        if (asked.verdict.exit_status == exit_unavailable) {
            throw RequestFailure{asked, {}};
        }
        if (!history.versions.empty()) {
            return;
        }
    }
    faults_.add(cause +
                ", and no history of their deletion; the cluster may have lost its data. To delete "
                "the files, run this command outside of watch --exec");
}

std::optional<std::string> FolderExport::obstacle(const std::string& rest,
                                                  const Found& found) const {
    const std::string path = server::in_quotes(folder_.path_of(found.rest), 300);
    switch (found.kind) {
        case Found::Kind::nothing:
            return std::nullopt;
        case Found::Kind::file:
            if (found.rest == rest || pruned_.contains(found.rest)) {
                return std::nullopt;
            }
            return path + " is a file, not a folder; remove it" +
                   (options_.prune ? "" : " or add --prune");
        case Found::Kind::folder:
            if (folders_.contains(rest) && paths_below(kept_, rest).empty()) {
                return std::nullopt;
            }
            return path + " is a folder; remove it";
        case Found::Kind::link:
            return path + " is a symbolic link, which is never written through; remove it";
        case Found::Kind::special:
            break;
    }
    return path + " is not a regular file; remove it";
}

server::Expected<> FolderExport::pass_on_access(const std::string& rest, bool changes_kind) {
    const std::string path = folder_.path_of(rest);
    RAFT_RETURN_IF_FAILED(check_removal(path));
    std::optional<FileAccess> access = FileAccess::of(path);
    if (!access) {
        return server::Error::refused(system_error(path));
    }
    if (changes_kind) {  // the path gets a new file or folder
        access = options_.uses_umask ? access->for_other_kind()
                                     : access->for_other_kind().without_public_access();
    }
    const auto entry = access_.emplace(rest, *access).first;
    return check_access(path, entry->second);
}

server::Expected<> FolderExport::plan_update(const std::string& rest) {
    const std::string path = folder_.path_of(rest);
    const std::string& bytes = values_.at(rest).bytes;
    changes_.push_back({.rest = rest, .before = "", .after = bytes, .hides_content = true});
    server::Expected<> planned = pass_on_access(rest, false);
    if (planned) {
        planned = space_.take(path, bytes.size());
        space_.release(path);
    } else if (can_overwrite(path)) {
        overwritten_.insert(rest);
        space_.release(path);
        planned = space_.take(path, bytes.size());
    }
    return planned;
}

server::Expected<> FolderExport::plan_creation(const std::string& rest, const Found& found) {
    const std::string path = folder_.path_of(rest);
    const std::string& bytes = values_.at(rest).bytes;
    changes_.push_back({.rest = rest, .after = bytes, .hides_content = true});
    if (found.kind == Found::Kind::folder) {
        for (const std::string& below : paths_below(folders_, rest)) {
            check(check_removal(folder_.path_of(below)));
        }
    }
    RAFT_RETURN_IF_FAILED(found.kind == Found::Kind::nothing || path.size() >= PATH_MAX
                              ? creations_.check(path)
                              : pass_on_access(found.rest, true));
    return space_.take(path, bytes.size());
}

void FolderExport::plan(const std::map<std::string, Found>& differing) {
    for (const std::string& rest : pruned_) {
        changes_.push_back({.rest = rest, .before = "", .hides_content = true});
        check(check_removal(folder_.path_of(rest)));
        space_.release(folder_.path_of(rest));
    }
    for (const auto& [rest, found] : differing) {
        if (const auto reason = obstacle(rest, found)) {
            refuse(rest, *reason);
        } else if (found.kind == Found::Kind::file && found.rest == rest) {
            check(plan_update(rest));
        } else {
            check(plan_creation(rest, found));
        }
    }
}

// Such a file comes from an earlier export.
bool FolderExport::is_in_history(const std::string& rest) {
    constexpr std::size_t asked_max = 1000;
    if (path_fault(rest) || ++asked_count_ > asked_max) {
        return false;
    }
    const auto [asked, history] = call(session_.endpoints, ListVersions{options_.prefix + rest});
    if (asked.verdict.exit_status == exit_unavailable) {
        throw RequestFailure{asked, {}};
    }
    return std::ranges::any_of(history.versions, [&](const Json& version) {
        const std::optional<std::string> bytes = value_bytes(version);
        const auto found = folder_.look(rest, bytes.value_or(""));
        return bytes && found && found->is_equal;
    });
}

// git can't restore these files, and a .gitignore is what protects them in the next export.
void FolderExport::spare_ignored_files(const std::map<std::string, Found>& differing) {
    const auto is_rules = [](const std::string& rest) {
        return std::filesystem::path(rest).filename() == ".gitignore";
    };
    std::vector<std::string> paths(pruned_.begin(), pruned_.end());
    std::set<std::string> kept;
    std::ranges::copy_if(paths, std::inserter(kept, kept.end()), is_rules);
    for (const auto& [rest, found] : differing) {
        if (found.kind == Found::Kind::file && found.rest == rest) {
            paths.push_back(rest);
        }
    }
    GitRules git(options_.directory);
    const bool may_overwrite = paths.size() == pruned_.size() || git.ignores_whole_folder();
    bool has_only_copy = false;
    for (const std::string& rest : git.find_ignored(paths)) {
        if ((may_overwrite && !pruned_.contains(rest)) || is_in_history(rest)) {
            continue;
        }
        if (pruned_.contains(rest)) {
            kept.insert(rest);
            has_only_copy = true;
        } else {
            faults_.add("git ignores " + server::in_quotes(rest) +
                        ", and can't restore it; to overwrite it, remove it first");
        }
    }
    for (const std::string& rest : paths) {
        if (has_only_copy && is_rules(rest) && !pruned_.contains(rest)) {
            faults_.add(server::in_quotes(rest) +
                        " protects files that have no value; to overwrite it, remove it first");
        }
    }
    git.add_doubt(faults_);
    if (!kept.empty()) {
        complain("kept what git ignores, and its rules: " + listed_paths(kept));
    }
    std::erase_if(pruned_, [&](const std::string& rest) { return kept.contains(rest); });
    kept_.merge(kept);
}

server::Expected<> FolderExport::write(const FileChange& change, FileBatch& batch) {
    const auto access = access_.find(change.rest);
    if (!change.after) {
        RAFT_RETURN_IF_FAILED(folder_.remove(change.rest));
        return access != access_.end() ? folder_.create_folder(change.rest, access->second)
                                       : server::Expected<>();
    }
    if (overwritten_.contains(change.rest)) {
        RAFT_RETURN_IF_FAILED(batch.commit());
        return folder_.overwrite(change.rest, *change.after);
    }
    if (folders_.contains(change.rest)) {
        std::vector<std::string> emptied = paths_below(folders_, change.rest);
        emptied.insert(emptied.begin(), change.rest);
        RAFT_RETURN_IF_FAILED(batch.commit());
        for (; !emptied.empty(); emptied.pop_back()) {
            RAFT_RETURN_IF_FAILED(folder_.remove(emptied.back()));
        }
    }
    const auto replace = [&] {
        return folder_.replace(
            change.rest, *change.after,
            access == access_.end() ? std::nullopt : std::optional(access->second), batch);
    };
    server::Expected<> added = replace();
    if (added || batch.size() == 0) {
        return added;
    }
    // The batch may hold the space or the descriptors that this file needs.
    RAFT_RETURN_IF_FAILED(batch.commit());
    return replace();
}

// A killed export may have finished with a folder, so this visits those without changes too.
void FolderExport::remove_leftovers() const {
    std::set<std::string_view> folders;
    for (const auto& [rest, value] : values_) {
        folders.insert(folders.end(), std::string_view(rest).substr(0, rest.rfind('/') + 1));
    }
    for (const std::string_view folder : folders) {
        folder_.remove_leftovers(std::string(folder), [this](const std::string& rest) {
            return values_.contains(rest);
        });
    }
}

// This comes last: a folder that is removed and created again would lose its permissions.
void FolderExport::remove_emptied_folders() const {
    for (std::string rest : pruned_) {
        while (rest.contains('/')) {
            rest.resize(rest.rfind('/'));
            if (!linked_.contains(rest)) {
                folder_.remove_if_empty(rest);
            }
        }
    }
}

void FolderExport::write_all() {
    if (const server::Expected<> created = folder_.create_root(); !created) {
        throw Failure(created.error().text);
    }
    FileBatch batch(changes_.size() - pruned_.size());
    for (std::size_t count = 0; count < changes_.size();) {
        server::Expected<> written = write(changes_[count], batch);
        count += written ? 1U : 0U;
        if (written && (batch.is_full() || count == changes_.size())) {
            written = batch.commit();
        }
        if (!written) {
            complain(written.error().text);
            throw Failure(std::to_string(count - batch.size()) + " of " +
                          std::to_string(changes_.size()) + " files were changed");
        }
    }
    remove_leftovers();
    remove_emptied_folders();
    if (!changes_.empty()) {
        verify();
    }
}

// Whether two new names are one file shows only when they exist.
void FolderExport::verify() {
    for (const auto& [rest, value] : values_) {
        // A file that its owner may only write can't be compared.
        if (const auto found = folder_.look(rest, value.bytes); found && !found->is_equal) {
            faults_.add(server::printable(folder_.path_of(rest)) +
                        ": has changed again; another name or another program uses the same file");
        }
    }
    faults_.throw_if_any("the folder differs from the values");
}

int FolderExport::run(std::string_view diff) {
    if (const server::Expected<> usable = check_directory(options_.directory); !usable) {
        throw Failure((options_.file.empty() ? "--dir: " : "--output: ") + usable.error().text);
    }
    check_exclusions(options_, rules_, values_);
    untouched_.excluded = std::erase_if(
        values_, [&](const auto& value) { return rules_.excludes(value.first, false); });
    const std::map<std::string, Found> differing = compare();
    if (options_.prune) {
        find_pruned();
    }
    if (options_.file.empty() && !options_.includes_ignored) {
        spare_ignored_files(differing);
    }
    check_emptiness();
    plan(differing);
    faults_.throw_if_any("no file was changed");
    print_changes(session_, options_.prefix, folder_.path_of(""), changes_);
    print_or_throw(changes_.empty() ? "" : diff);
    if (!options_.dry_run) {
        write_all();
    }
    const int status =
        print_summary(session_, options_.dry_run, counts_of(changes_), untouched_, {});
    return status == exit_done && options_.dry_run && !changes_.empty() ? exit_condition : status;
}

}  // namespace

int export_folder(const FolderOptions& options, StoredValues values, Session& session,
                  std::string_view diff) {
    return FolderExport(options, std::move(values), session).run(diff);
}

}  // namespace cairn::client
