#include "server/client/files/export_folder.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <system_error>
#include <vector>

#include "server/base/printable.h"
#include "server/client/faults.h"
#include "server/client/files/change.h"
#include "server/client/files/folder_writer.h"
#include "server/client/listing.h"
#include "server/client/output.h"

namespace cairn::client {
namespace {

class FolderExport {
 public:
    FolderExport(const Options& options, const StoredValues& values)
        : options_(options), values_(values), folder_(options.directory) {}

    int run();

 private:
    using Found = FolderWriter::Found;

    void find_pruned();
    void plan(const std::string& rest, const std::string& bytes);
    // Why `found` keeps the file from being written; empty: it doesn't.
    std::string obstacle(const std::string& rest, const Found& found) const;
    int write() const;

    const Options& options_;
    const StoredValues& values_;
    const FolderWriter folder_;
    Faults faults_;
    std::set<std::string> pruned_;
    std::vector<FileChange> changes_;  // deletions first, which can make room
    Untouched untouched_;
};

template <class Sorted>
auto first_in_folder(const Sorted& sorted, const std::string& rest) {
    return sorted.lower_bound(rest + "/");
}

bool contains_working_directory(const std::string& directory) {
    std::error_code error;  // a folder that doesn't exist contains nothing
    const std::filesystem::path folder = std::filesystem::canonical(directory, error);
    return !error &&
           std::ranges::mismatch(folder, std::filesystem::current_path(error)).in1 == folder.end();
}

void FolderExport::find_pruned() {
    if (contains_working_directory(options_.directory)) {
        faults_.add("--prune doesn't delete files in the current folder or above it; if " +
                    server::in_quotes(options_.directory) + " is the right one, change to another");
        return;
    }
    const server::ParseResult<std::vector<std::string>> files = folder_.list();
    if (!files) {
        faults_.add(files.error().text);
        return;
    }
    // Most likely a misspelled prefix.
    if (values_.empty() && !files->empty() && !options_.allow_empty) {
        faults_.add("there are no values under " + server::in_quotes(options_.name) +
                    ", so --prune would delete every file; if you want that, add --allow-empty");
        return;
    }
    for (const std::string& rest : *files) {
        // A link to a folder stays if values are found through it.
        const auto below = first_in_folder(values_, rest);
        std::error_code error;
        const bool is_used_link = below != values_.end() && below->first.starts_with(rest + "/") &&
                                  std::filesystem::is_symlink(folder_.path_of(rest), error);
        if (!values_.contains(rest) && !is_used_link) {
            pruned_.insert(rest);
        }
    }
    for (const std::string& rest : pruned_) {
        changes_.push_back({rest, "", std::nullopt});
    }
}

std::string FolderExport::obstacle(const std::string& rest, const Found& found) const {
    const std::string path = server::in_quotes(folder_.path_of(found.rest), 300);
    switch (found.kind) {
        case Found::Kind::nothing:
            return "";
        case Found::Kind::file:
            return found.rest == rest || pruned_.contains(found.rest)
                       ? ""
                       : path + " is a file, not a folder; remove it or add --prune";
        case Found::Kind::folder: {
            const auto below = first_in_folder(pruned_, rest);
            return below != pruned_.end() && below->starts_with(rest + "/")
                       ? ""
                       : path + " is a folder; remove it";
        }
        case Found::Kind::link:
            return path + " is a symbolic link, which is never written through; remove it";
        case Found::Kind::special:
            break;
    }
    return path + " is not a regular file; remove it";
}

void FolderExport::plan(const std::string& rest, const std::string& bytes) {
    const auto fault = [&](const std::string& reason) {
        faults_.add(server::in_quotes(options_.name + rest) + " can't be a file: " + reason);
    };
    if (const std::string reason = path_fault(rest); !reason.empty()) {
        return fault(reason);
    }
    if (const auto below = first_in_folder(values_, rest);
        below != values_.end() && below->first.starts_with(rest + "/")) {
        return fault("it is also the folder of " + server::in_quotes(options_.name + below->first));
    }
    const server::ParseResult<Found> found = folder_.look(rest, bytes);
    if (!found) {
        faults_.add(found.error().text);
    } else if (found->is_equal) {
        ++untouched_.equal;
    } else if (const std::string reason = obstacle(rest, *found); !reason.empty()) {
        fault(reason);
    } else if (found->kind == Found::Kind::file && found->rest == rest) {
        changes_.push_back({rest, "", bytes});
    } else {
        changes_.push_back({rest, std::nullopt, bytes});
    }
}

int FolderExport::write() const {
    std::error_code error;
    std::filesystem::create_directories(options_.directory, error);
    if (error) {
        complain(server::printable(options_.directory) + ": " + error.message());
        return exit_refused;
    }
    for (const FileChange& change : changes_) {
        const std::string wrong =
            change.after ? folder_.write(change.rest, *change.after) : folder_.remove(change.rest);
        if (!wrong.empty()) {
            complain(wrong);
            complain(std::to_string(&change - changes_.data()) + " of " +
                     std::to_string(changes_.size()) + " files were changed");
            return exit_refused;
        }
    }
    return exit_done;
}

int FolderExport::run() {
    if (std::error_code error; std::filesystem::is_regular_file(options_.directory, error)) {
        complain("--dir: " + server::in_quotes(options_.directory) + " is a file, not a folder");
        return exit_refused;
    }
    if (options_.prune) {
        find_pruned();
    } else if (values_.empty()) {
        complain("there are no values under " + server::in_quotes(options_.name));
    }
    for (const auto& [rest, value] : values_) {
        plan(rest, value.bytes);
    }
    if (!faults_.empty()) {
        faults_.report("no file was changed");
        return exit_refused;
    }
    if (!print_changes(options_, folder_.path_of(""), changes_, false)) {
        return exit_refused;
    }
    const int status = options_.dry_run ? exit_done : write();
    return status != exit_done ? status : print_summary(options_, changes_, untouched_, 0);
}

}  // namespace

int export_folder(const Options& options, Endpoints& endpoints) {
    StoredValues values;
    const int status = read_stored_values(options, endpoints, values);
    return status != exit_done ? status : FolderExport(options, values).run();
}

}  // namespace cairn::client
