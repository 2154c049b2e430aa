#include "server/backup/backup_layout.h"

#include <algorithm>
#include <charconv>

#include <spdlog/fmt/fmt.h>

#include "server/backup/backup_directory.h"

namespace cairn::server {
namespace {

std::vector<std::string> backup_entries_of(raft::FileSystem& files, const std::string& path) {
    raft::IoResult<std::vector<std::string>> names = files.list(path);
    return names ? *std::move(names) : std::vector<std::string>();
}

std::vector<std::uint64_t> numbered_entries_of(raft::FileSystem& files, const std::string& path,
                                               std::string_view prefix, std::string_view suffix) {
    std::vector<std::uint64_t> numbers;
    for (const std::string& name : backup_entries_of(files, path)) {
        std::uint64_t number = 0;
        std::from_chars(name.data() + std::min(prefix.size(), name.size()),
                        name.data() + name.size(), number);
        if (number != 0 && name == fmt::format("{}{}{}", prefix, number, suffix)) {
            numbers.push_back(number);
        }
    }
    std::ranges::sort(numbers);
    return numbers;
}

}  // namespace

std::string checkpoint_path(const std::string& root, std::uint64_t number) {
    return fmt::format("{}/checkpoints/{}.checkpoint", root, number);
}

std::string since_path(const std::string& root, std::uint64_t utc_ns) {
    return fmt::format("{}/{}.since", root, utc_ns);
}

std::string copy_state_path(const std::string& root) {
    return root + "/.copy-to";
}

std::string store_backup_path(const std::string& root, const std::string& store) {
    return root + "/stores/" + store;
}

std::string generation_path(const std::string& store_path, std::uint64_t generation) {
    return generation == 0 ? store_path : fmt::format("{}/generation-{}", store_path, generation);
}

std::vector<std::uint64_t> list_checkpoints(raft::FileSystem& files, const std::string& root) {
    return numbered_entries_of(files, root + "/checkpoints", "", ".checkpoint");
}

std::vector<std::uint64_t> list_since_times(raft::FileSystem& files, const std::string& root) {
    return numbered_entries_of(files, root, "", ".since");
}

std::vector<std::string> list_saved_stores(raft::FileSystem& files, const std::string& root) {
    std::vector<std::string> names = backup_entries_of(files, root + "/stores");
    std::erase_if(names, [&](const std::string& name) {
        return !fsm::is_store_name(name) ||
               list_generations(files, store_backup_path(root, name)).empty();
    });
    std::ranges::sort(names);
    return names;
}

std::vector<std::uint64_t> list_generations(raft::FileSystem& files,
                                            const std::string& store_path) {
    std::vector<std::uint64_t> numbers = numbered_entries_of(files, store_path, "generation-", "");
    numbers.insert(numbers.begin(), 0);
    std::erase_if(numbers, [&](std::uint64_t number) {
        const std::string path = generation_path(store_path, number);
        // One that can't be listed stays, so that its reader reports the error.
        return !is_backup_directory(files, path) && (number == 0 || files.list(path));
    });
    return numbers;
}

bool is_cluster_backup(raft::FileSystem& files, const std::string& root) {
    return !list_checkpoints(files, root).empty() || !list_saved_stores(files, root).empty();
}

}  // namespace cairn::server
