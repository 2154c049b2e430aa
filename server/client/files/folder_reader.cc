#include "server/client/files/folder_reader.h"

#include <algorithm>
#include <deque>
#include <filesystem>
#include <iterator>
#include <set>
#include <system_error>
#include <utility>
#include <vector>

#include <strings.h>

#include "fsm/text.h"
#include "fsm/types.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/files/temporary_files.h"
#include "server/client/terminal/output.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

namespace fs = std::filesystem;

// Kubernetes replaces all files of a volume at once, by changing this link.
constexpr const char* kubernetes_link = "..data";

class FolderReader {
 public:
    FolderReader(fs::path root, IgnoreRules& rules, Faults& faults)
        : root_(std::move(root)), rules_(rules), faults_(faults) {}

    // Finds the files. `shown` is the root as the user knows it. Returns the paths that git
    // ignores.
    std::set<std::string> find_files(const fs::path& shown, GitRules* git);

    // The contents of the files that find_files() has found.
    FolderFiles read_files();

    // Whether no Kubernetes volume was updated while it was read.
    bool is_consistent() const {
        return std::ranges::all_of(volumes_, [](const auto& volume) {
            std::error_code error;
            return fs::read_symlink(volume.first, error) == volume.second;
        });
    }

 private:
    // Far more than a cluster holds: these only stop a run on the wrong folder.
    static constexpr std::size_t entries_max = 1'000'000;
    const std::uint64_t bytes_max_ = std::min(std::uint64_t{2} << 30U, held_bytes_max());

    struct Directory {
        fs::path real;  // it has no links
        const Directory* parent = nullptr;
    };
    struct Entry {
        fs::path shown;
        std::string rest;  // the path within the root
        const Directory* directory = nullptr;
    };

    // These add the entries of a folder to `next`. Its `rest` ends with a slash, or is empty.
    void read_directory(const Entry& folder, const fs::path& real, std::vector<Entry>& next);
    void read_entry(const Entry& found, std::vector<Entry>& next);
    void add_file(const fs::path& shown, const fs::path& real, const std::string& rest);
    void fault(const fs::path& shown, const std::string& reason) {
        faults_.add(server::printable(shown.string()) + ": " + reason);
    }
    bool is_full() const { return entries_ > entries_max || bytes_ > bytes_max_; }

    const fs::path root_;
    IgnoreRules& rules_;
    Faults& faults_;
    std::map<std::string, std::string> real_paths_;  // by the path within the folder
    std::deque<Directory> directories_;
    std::map<fs::path, fs::path> volumes_;  // what each kubernetes_link pointed to
    std::size_t entries_ = 0;
    std::uintmax_t bytes_ = 0;
};

// It goes level by level, so that git runs once for each, and an ignored folder is never opened.
std::set<std::string> FolderReader::find_files(const fs::path& shown, GitRules* git) {
    std::set<std::string> ignored;
    std::vector<Entry> next;
    read_directory({shown, ""}, root_, next);
    while (!next.empty() && !is_full()) {
        const std::vector<Entry> level = std::exchange(next, {});
        if (git != nullptr) {
            std::vector<std::string> paths;
            std::ranges::transform(level, std::back_inserter(paths), &Entry::rest);
            ignored.merge(git->find_ignored(paths));
        }
        for (auto entry = level.begin(); entry != level.end() && !is_full(); ++entry) {
            if (!ignored.contains(entry->rest)) {
                read_entry(*entry, next);
            }
        }
    }
    if (is_full()) {
        fault(shown, "is too large; the limit is a million files or " +
                         server::byte_size_text(bytes_max_) +
                         ", and depends on the memory. Check that it is the right folder");
    }
    return ignored;
}

void FolderReader::read_directory(const Entry& folder, const fs::path& real,
                                  std::vector<Entry>& next) {
    const auto& [shown, rest, parent] = folder;
    for (const Directory* above = parent; above != nullptr; above = above->parent) {
        if (above->real == real) {
            fault(shown, "is a link to a folder that contains it");
            return;
        }
    }
    const Directory& directory = directories_.emplace_back(Directory{real, parent});
    std::error_code error;
    const fs::path version = fs::read_symlink(real / kubernetes_link, error);
    const bool is_volume = !error;
    if (is_volume) {
        volumes_.emplace(real / kubernetes_link, version);
    }
    std::set<std::string> names;
    for (fs::directory_iterator entry(real, error);
         !error && entry != fs::directory_iterator() && !is_full(); entry.increment(error)) {
        std::string name = entry->path().filename();
        std::error_code broken_link;  // read_entry() reports it
        if (!is_git_entry(name) && !is_temporary_name(name) &&
            !(is_volume && name.starts_with("..")) &&
            !rules_.excludes(rest + name, entry->is_directory(broken_link))) {
            bytes_ += held_bytes(rest.size() + name.size(), 0);
            ++entries_;
            names.insert(std::move(name));
        }
    }
    if (error) {
        fault(shown, error.message());
    }
    for (const std::string& name : names) {
        next.push_back({shown / name, rest + name, &directory});
    }
}

void FolderReader::read_entry(const Entry& found, std::vector<Entry>& next) {
    const auto& [shown, rest, directory] = found;
    const fs::path entry = directory->real / shown.filename();
    std::error_code error;
    const bool is_link = fs::is_symlink(entry, error);
    const fs::path real = is_link ? fs::canonical(entry, error) : entry;
    const fs::file_status status = error ? fs::file_status() : fs::status(real, error);
    const fs::path inside = real.lexically_relative(root_);
    const auto is_excluded = [](const fs::path& part) {
        return part == ".." || is_git_entry(part.native());
    };
    if (error) {
        fault(shown, (is_link ? "is a broken link: " : "") + error.message());
    } else if (std::ranges::any_of(inside, is_excluded)) {
        fault(shown, "is a link to " + server::in_quotes(real.native(), 300) +
                         ", outside the folder or in .git; replace it with a copy");
    } else if (rest.size() > fsm::any_name_bytes_max) {
        fault(shown, "the path is too long for a name");
    } else if (fs::is_directory(status)) {
        read_directory({shown, rest + "/", directory}, real, next);
    } else if (fs::is_regular_file(status)) {
        add_file(shown, real, rest);
    } else {
        fault(shown, "is neither a regular file nor a folder");
    }
}

void FolderReader::add_file(const fs::path& shown, const fs::path& real, const std::string& rest) {
    std::error_code error;
    const std::uintmax_t size = fs::file_size(real, error);
    if (error) {
        fault(shown, error.message());
    } else if (size > fsm::value_bytes_max) {
        fault(shown, server::byte_size_text(size) + " is too large for a value");
    } else if (size > held_bytes_max() / 6) {  // it is copied for its encoding and its request
        fault(shown, server::byte_size_text(size) + " is too large for the memory of this machine");
    } else {
        bytes_ += size;
        real_paths_.emplace(rest, real.native());
    }
}

FolderFiles FolderReader::read_files() {
    FolderFiles files;
    for (auto path = real_paths_.begin(); path != real_paths_.end() && !is_full(); ++path) {
        server::Expected<std::string> bytes = read_file(path->second, sendable_bytes_max());
        if (bytes) {
            files.emplace(path->first, *std::move(bytes));
        } else {
            faults_.add(bytes.error().text);
        }
    }
    return files;
}

}  // namespace

bool is_git_entry(std::string_view file_name) {
    return file_name.size() == 4 && ::strncasecmp(file_name.data(), ".git", 4) == 0;
}

FolderFiles read_folder(const std::string& directory, IgnoreRules& rules, GitRules* git,
                        std::set<std::string>& ignored, Faults& faults) {
    constexpr int attempts_max = 3;
    std::error_code error;
    const fs::path root = fs::canonical(directory, error);
    if (error || !fs::is_directory(root, error)) {
        faults.add(
            server::printable(directory) + ": " +
            (error ? error.message() + "; the file or folder comes first: cairn sync DIR PREFIX"
                   : "is not a folder"));
        return {};
    }
    for (int attempt = 0; attempt < attempts_max; ++attempt) {
        Faults found = faults;
        FolderReader reader(root, rules, found);
        ignored = reader.find_files(directory, git);
        FolderFiles files = reader.read_files();
        if (reader.is_consistent()) {
            faults = std::move(found);
            return files;
        }
    }
    faults.add(server::printable(directory) + ": Kubernetes kept replacing the files; try again");
    return {};
}

}  // namespace cairn::client
