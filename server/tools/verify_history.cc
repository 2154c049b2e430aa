// The part of verify.h that checks the history on disk.
#include <string>
#include <vector>

#include "server/history/change_file.h"
#include "server/tools/verify.h"

namespace cairn::server {
namespace {

using Json = nlohmann::ordered_json;

raft::IoResult<void> check_history_file(raft::FileSystem& files, const std::string& path) {
    const auto file = history::ChangeFile::open(files, path);
    RAFT_RETURN_IF_FAILED(file);
    for (int section = 0; section < (*file)->section_count(); ++section) {
        RAFT_RETURN_IF_FAILED((*file)->read_section(section));
    }
    return (*file)->visit_names("", [](std::string_view, const auto&) { return true; });
}

// Returns the number of files.
std::size_t check_history(raft::FileSystem& files, const std::string& directory, Json& warnings) {
    const std::string folder = directory + "/history/";
    const auto warn = [&](const std::string& file, const boost::system::error_code& error) {
        const std::string cause =
            error == history::damage_error() ? "corrupt" : "can't be read: " + error.message();
        warnings.push_back({{"file", file},
                            {"what", cause + "; this shortens the history, but no value is lost"}});
    };
    const raft::IoResult<std::vector<std::string>> names = files.list(folder);
    if (!names && !raft::is_missing(names.error())) {
        warn(folder, names.error());
    }
    // The next start writes the unfinished files again, from the log or from other nodes.
    std::vector<std::string> sealed = names ? *names : std::vector<std::string>();
    // A node checks a digest when it reads it, and replaces a damaged one.
    std::erase_if(sealed, [](const std::string& name) { return !name.ends_with(".changes"); });
    for (const std::string& name : sealed) {
        if (const raft::IoResult<void> read = check_history_file(files, folder + name); !read) {
            warn(folder + name, read.error());
        }
    }
    return sealed.size();
}

}  // namespace

void verify_history(raft::FileSystem& files, const std::string& directory, Json& report) {
    Json warnings = Json::array();
    report["history_files"] = check_history(files, directory, warnings);
    if (report.contains("stores")) {
        for (Json& store : report["stores"]) {
            store["history_files"] =
                check_history(files, store["directory"].get<std::string>(), warnings);
        }
    }
    report["warnings"] = std::move(warnings);
}

}  // namespace cairn::server
