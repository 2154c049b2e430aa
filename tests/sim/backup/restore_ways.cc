#include "tests/sim/backup/restore_ways.h"

#include <algorithm>
#include <ranges>

#include <spdlog/fmt/fmt.h>

#include "server/backup/backup_report.h"
#include "server/backup/upload_plan.h"
#include "tests/sim/trace.h"

namespace cairn::sim {
namespace {

using Verdict = server::StorePlan::Verdict;
using OpenListing = std::function<server::BackupListing&(const std::set<std::string>& skipped)>;

// Most faults hit the newest files, which a restore is most likely to need.
void damage_objects(SimBucket::Content& content, Random& random) {
    std::vector<std::string> names;
    names.reserve(content.objects.size());
    for (const auto& [name, object] : content.objects) {
        names.push_back(name);
    }
    std::ranges::sort(names, std::greater(), [&](const std::string& name) {
        return std::pair(content.objects.at(name).uploaded_ns, name);
    });
    for (std::uint64_t count = random.below(4); count > 0 && names.size() > 1; --count) {
        const std::size_t among = random.chance(7000) ? 6 : names.size();
        const auto name =
            names.begin() +
            random.between(
                0, std::min<std::int64_t>(static_cast<std::int64_t>(among), std::ssize(names)) - 1);
        std::string& bytes = content.objects.at(*name).bytes;
        if (random.chance(3000) || bytes.empty()) {
            content.objects.erase(*name);
        } else {
            bytes.resize(random.below(bytes.size() - 1));
        }
        names.erase(name);
    }
}

// A restored state must be one that the store has had.
void check_state(const ModelCluster& cluster, const server::LoadedSnapshot& backup) {
    const auto& store = cluster.with_founding_id(backup.meta.configuration.founding_id);
    require(store.entry_at(backup.state.utc_ns()).digest == digest_of_values(backup.state),
            store.name, " has wrong values");
}

// Compares the commands with each other. Returns their results without paths, and adds the whole
// messages to `messages`.
std::string run_commands(const OpenListing& open, const ModelCluster& cluster,
                         const std::optional<server::Moment>& to, std::string& messages) {
    server::BackupReader reader(open({}));
    const auto restored = reader.read_cluster(to);
    const std::map<std::string, server::StorePlan> plans = reader.plans();
    const server::BackupReport quick = server::verify_one_moment(open({}), to);
    messages += quick.text + "\n" + restored.error().text + "\n";
    require(quick.result.has_value() == restored.has_value(), "verify --quick says ", quick.text);
    const server::BackupReport full = server::verify_all_files(open({}));
    require(to || restored || !full.result, "verify misses this: ", restored.error().text);
    std::string results =
        fmt::format("restore {} {}, verify {}\n", restored.has_value(),
                    static_cast<int>(restored.error().kind), full.result.has_value());
    std::set<std::string> unreadable;
    for (const auto& [name, plan] : plans) {
        const auto alone = server::BackupReader(open({})).read_store(name, to);
        const fsm::Index index = plan.files ? plan.files->moment.index : 0;
        results += fmt::format("{}: {} {} {}, alone {}\n", name, static_cast<int>(plan.verdict),
                               plan.generation, index, alone ? alone->state.applied_index() : 0);
        if (alone) {
            check_state(cluster, *alone);
        }
        if (plan.verdict == Verdict::unreadable) {
            unreadable.insert(name);
        } else if (plan.verdict == Verdict::current) {
            require(alone && alone->state.applied_index() == index,
                    "store restore differs from restore: ", results, alone.error().text);
        }
    }
    if (!unreadable.empty() && !unreadable.contains("default")) {
        require(
            restored.error().text.find("--skip-store " + *unreadable.begin()) != std::string::npos,
            restored.error().text);
        const auto rest = server::BackupReader(open(unreadable)).read_cluster(to);
        results += fmt::format("without those: {}\n", rest ? rest->stores.size() + 1 : 0);
    }
    return results;
}

}  // namespace

RemoteView::RemoteView(SimBucket::Content& content, const BackupClock& clock)
    : disk_(clock),
      client_(content, disk_, clock, Random(0)),
      files_(client_, client_.list().value(), "offsite:/", disk_.files(), "/cache") {}

server::BackupListing& RemoteView::open(const std::set<std::string>& skipped) {
    const server::Expected<> opened = listing_.emplace(files_).open("offsite:", skipped);
    require(opened.has_value(), opened.error().text);
    return *listing_;
}

void compare_ways_to_restore(const SimBucket::Content& content, const ModelCluster& cluster,
                             const BackupClock& clock, Random random) {
    SimBucket::Content damaged{content.objects};
    damage_objects(damaged, random);
    raft::test::MemoryFileSystem files;
    for (auto& [name, object] : damaged.objects) {
        object.is_cut = false;  // both get the same bytes
        files.create_directories(server::folder_of_path("/copy/" + name)).value();
        files.set_content("/copy/" + name, object.bytes);
    }
    std::optional<server::Moment> to;
    if (random.chance(4000)) {
        to = server::Moment{.utc_ns = clock.now_ns - random.between(0, 2 * day_ns)};
    }
    std::optional<server::BackupListing> listing;
    std::string messages = to ? fmt::format("at {}\n", *to->utc_ns) : "";
    const std::string of_directory = run_commands(
        [&](const std::set<std::string>& skipped) -> server::BackupListing& {
            listing.emplace(files).open("/copy", skipped).value();
            return *listing;
        },
        cluster, to, messages);
    RemoteView view(damaged, clock);
    const std::string of_remote =
        run_commands(std::bind_front(&RemoteView::open, &view), cluster, to, messages);
    require(!view.has_failed() && of_directory == of_remote, "the directory gives\n", of_directory,
            "but the remote\n", of_remote, messages);
}

}  // namespace cairn::sim
