#include "server/settings/join_request.h"

#include <filesystem>
#include <fstream>

namespace cairn::server {

std::string join_request_text(const Endpoint& member, bool stays_learner) {
    return member.url() + (stays_learner ? "\nlearner\n" : "\n");
}

Expected<> apply_join_request(ServeOptions& options) {
    const std::string path = options.data_dir + "/" + join_request_name;
    std::error_code unknown;  // the node reports a directory that it can't use
    if (!std::filesystem::exists(path, unknown) ||
        std::filesystem::exists(options.data_dir + "/identity", unknown)) {
        return {};
    }
    std::string url;
    std::string role;
    std::ifstream(path) >> url >> role;
    const Expected<Endpoint> member = parse_endpoint(url);
    if (!member) {
        return Error::damaged(path + ": has no member's address; run cairn restore --join again");
    }
    options.join = *member;
    options.rejoins_only_at_start = !options.rejoin;
    options.rejoin = options.waits_for_init = true;
    options.stays_learner = role == "learner";
    return {};
}

}  // namespace cairn::server
