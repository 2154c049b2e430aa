#include "server/backup/backup_report.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/snapshot/snapshot.h"
#include "server/backup/cluster_periods.h"
#include "server/backup/store_lifetimes.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"

namespace cairn::server {
namespace {

// A remote keeps expired generations if its credentials forbid deletion.
void excuse_expired_generation(nlohmann::ordered_json& report, std::vector<std::string>& warnings) {
    if (report["sound"] == false) {
        warnings.push_back(report["directory"].get<std::string>() +
                           ": has damaged or missing files, but they have expired");
        report["holes"] = report["damage"] = nlohmann::ordered_json::array();
        report["sound"] = true;
    }
}

// The report of the newest generation, with the ranges and problems of all.
nlohmann::ordered_json verify_generations(BackupListing& listing, const std::string& store,
                                          std::int64_t since_ns, StoreLifetimes& lifetimes,
                                          std::vector<std::string>& warnings) {
    nlohmann::ordered_json all;
    const auto mark = listing.checkpoint().find(store);
    for (auto& [number, directory] : listing.stores().at(store)) {
        const auto is_old = [since_ns](const BackupFile& file) { return file.time_ns <= since_ns; };
        const bool has_expired =
            !listing.checkpoint().empty() &&
            (mark == listing.checkpoint().end() || number < mark->second.generation) &&
            std::ranges::all_of(directory.all_files(), is_old);
        nlohmann::ordered_json one =
            verify_backup_directory(directory, since_ns, lifetimes, warnings);
        if (directory.bases().empty() && listing.is_unconfirmed_renewal(store, number)) {
            warnings.push_back(cut_renewal_warning(directory));
            continue;
        }
        if (has_expired) {
            excuse_expired_generation(one, warnings);
        }
        one["cluster_id"] = hexadecimal(directory.origin().cluster_id);
        one["store"] = directory.origin().store;
        if (!all.is_null()) {
            one["sound"] = one["sound"] == true && all["sound"] == true;
            for (const char* const list : {"ranges", "erased", "holes", "damage"}) {
                one[list].insert(one[list].begin(), all[list].begin(), all[list].end());
            }
        }
        all = std::move(one);
    }
    return all;
}

std::vector<std::string> checkpoint_problems(const BackupListing& listing,
                                             const std::vector<std::string>& damaged) {
    std::vector<std::string> problems;
    problems.reserve(damaged.size());
    for (const std::string& path : damaged) {
        problems.push_back(path + ": corrupt or unreadable");
    }
    if (listing.checkpoint().empty()) {
        problems.emplace_back("there is no intact checkpoint, so stores may be missing");
    }
    for (const auto& [name, error] : listing.unlistable_stores()) {
        problems.push_back(error.text);
    }
    for (const auto& [name, mark] : listing.checkpoint()) {
        if (mark.generation == 0) {
            problems.push_back("the store " + name + " has no backup yet");
        } else if (!listing.reaches(name, mark) && !listing.unlistable_stores().contains(name)) {
            problems.push_back(
                fmt::format("the store {} lacks files for index {}", name, mark.index));
        }
    }
    return problems;
}

// The part of the report that covers the whole cluster.
struct ClusterReport {
    // `verb` says how sure the periods are.
    void add_ranges(const ClusterPeriods& periods, const char* verb) {
        for (const auto& [first_ns, last_ns] : periods.restorable) {
            // --to reads a time as the end of its last unit, where another store may have begun.
            const std::int64_t from_ns = (first_ns / ns_per_ms + 1) * ns_per_ms;
            const std::int64_t to_ns = (last_ns / ns_per_ms - 1) * ns_per_ms;
            if (from_ns <= to_ns) {
                ranges.push_back({{"first", {{"time", rfc3339_text(from_ns)}}},
                                  {"last", {{"time", rfc3339_text(to_ns)}}}});
                range_lines += fmt::format("the whole cluster {} from {} to {}\n", verb,
                                           rfc3339_text(from_ns), rfc3339_text(to_ns));
            }
        }
    }

    std::string text() const {
        std::string lines = range_lines;
        for (const std::string& problem : problems) {
            lines += "problem: " + printable(problem) + "\n";
        }
        for (const std::string& warning : warnings) {
            lines += "warning: " + printable(warning) + "\n";
        }
        return lines + (missing_stop ? "note: " + *missing_stop + "\n" : "");
    }

    nlohmann::ordered_json json(const std::string& path, bool is_sound) const {
        return {{"directory", path},
                {"sound", is_sound},
                {"stores", stores},
                {"ranges", ranges},
                {"problems", problems},
                {"warnings", warnings},
                {"ends_without_stop", missing_stop.has_value()}};
    }

    nlohmann::ordered_json stores = nlohmann::ordered_json::array();
    nlohmann::ordered_json ranges = nlohmann::ordered_json::array();
    std::string range_lines;
    std::vector<std::string> problems;
    std::vector<std::string> warnings;
    std::optional<std::string> missing_stop;  // see BackupListing::missing_stop_text()
};

void report_periods(const BackupListing& listing, std::int64_t since_ns,
                    const StoreLifetimes& lifetimes, ClusterReport& report) {
    const ClusterPeriods periods = find_cluster_periods(listing, lifetimes);
    report.add_ranges(periods, "can be restored");
    for (const auto& [store, period, may_have_expired] : periods.missing) {
        // Gaps between single backups are expected, so they are only warnings.
        if (period.last_ns - unrecorded_transition_ns_max > since_ns) {
            (since_ns == 0 || may_have_expired ? report.warnings : report.problems)
                .push_back(fmt::format("the store {} is missing from {} to {}", store,
                                       local_time_text(period.first_ns),
                                       local_time_text(period.last_ns)));
        }
    }
    for (const auto& [store, lives] : lifetimes) {
        if (!listing.stores().contains(store) && !listing.unlistable_stores().contains(store)) {
            report.warnings.push_back(
                "the store " + store +
                " has no files, so the whole cluster can't be restored to a time when it existed");
        }
    }
}

const char* verdict_name(const StorePlan& plan) {
    switch (plan.verdict) {
        case StorePlan::Verdict::current:
            return "current";
        case StorePlan::Verdict::stale:
            return "stale";
        case StorePlan::Verdict::in_doubt:
            return "in doubt";
        case StorePlan::Verdict::unreadable:
            break;
    }
    return "unreadable";
}

// Adds what a restore of the newest moment would say. `is_sound`: nothing else is a problem.
void report_plan(const BackupListing& listing, bool is_sound, ClusterReport& report) {
    RestoreRequest request{.is_for_cluster = true};
    for (const auto& [name, mark] : listing.checkpoint()) {
        request.stores[name];
    }
    const RestorePlan plan = plan_restore(listing, request);
    for (nlohmann::ordered_json& store : report.stores) {
        if (const auto found = plan.stores.find(store["store"]); found != plan.stores.end()) {
            store["verdict"] = verdict_name(found->second);
        }
    }
    auto position = report.warnings.begin();  // missing changes matter more than unneeded files
    for (const auto& [name, store] : plan.stores) {
        if (store.verdict == StorePlan::Verdict::stale && store.files) {
            position = report.warnings.insert(position, store.reason.text) + 1;
        } else if (store.verdict == StorePlan::Verdict::unreadable && is_sound) {
            report.problems.push_back(store.reason.text);
        }
    }
}

// For the backup of one store.
void report_stale_store(const BackupListing& listing, std::vector<std::string>& warnings) {
    const StorePlan plan = plan_restore(listing, {.stores = {{"", std::nullopt}}}).stores.at("");
    if (plan.verdict == StorePlan::Verdict::stale) {
        warnings.insert(warnings.begin(), plan.reason.text);
    }
}

// The paths of the default store's files that were found to be damaged, with what is wrong.
std::set<std::string> damage_of_default(const BackupListing& listing) {
    std::set<std::string> lines;
    if (const auto found = listing.stores().find(saved_default_store);
        found != listing.stores().end()) {
        for (const auto& [number, directory] : found->second) {
            for (const auto& [file, what] : directory.damage()) {
                // A running backup deletes files, and a bucket archives them.
                const std::string path = directory.path_of(file);
                const raft::IoResult<bool> exists = listing.files().exists(path);
                if ((!exists || *exists) && !directory.is_unavailable(file)) {
                    lines.insert(fmt::format("{}: {}", path, what));
                }
            }
        }
    }
    return lines;
}

// Returns false if the remote has failed only now, so that the periods are an estimate.
bool report_quick_periods(BackupListing& listing, bool reads_catalog, ClusterReport& report) {
    const std::set<std::string> known = damage_of_default(listing);
    const bool has_failed_before = !listing.inspect({});
    const Expected<StoreLifetimes> lifetimes =
        reads_catalog ? read_lifetimes(listing) : guess_lifetimes(listing);
    if (!lifetimes) {
        report.warnings.push_back("the periods are only estimated: " + lifetimes.error().text);
    }
    std::ranges::set_difference(damage_of_default(listing), known,
                                std::back_inserter(report.warnings));
    report.add_ranges(
        find_cluster_periods(listing, lifetimes ? *lifetimes : guess_lifetimes(listing)),
        "has files, not all of them checked,");
    return lifetimes || has_failed_before;
}

// Returns the line for people.
std::string report_checked_store(const BackupListing& listing, const std::string& name,
                                 const StorePlan& plan, ClusterReport& report) {
    nlohmann::ordered_json& store = report.stores.emplace_back();
    store = {{"store", name}, {"verdict", verdict_name(plan)}};
    const std::string label =
        fmt::format("{}: {}", name.empty() ? "the store" : "store " + name, verdict_name(plan));
    if (!plan.files || plan.verdict == StorePlan::Verdict::in_doubt) {
        return label + "\n";
    }
    const BackupDirectory& directory = *listing.find(name, plan.generation);
    store["index"] = plan.files->moment.index;
    store["time"] = rfc3339_text(plan.time_ns);
    store["files"].push_back(directory.path_of(plan.files->base));
    for (const BackupFile& file : plan.files->changes) {
        store["files"].push_back(directory.path_of(file));
    }
    return fmt::format("{}, index {} of {}; checked 1 full backup and {} file{} of changes\n",
                       label, plan.files->moment.index, local_time_text(plan.time_ns),
                       plan.files->changes.size(), plan.files->changes.size() == 1 ? "" : "s");
}

std::string backup_verdict(const std::string& path, bool is_sound, bool is_damaged, bool is_newer) {
    return printable(path) + (is_sound     ? ": intact\n"
                              : is_damaged ? ": CORRUPT\n"
                              : is_newer   ? ": NOT CHECKED; upgrade Cairn\n"
                                           : ": INCOMPLETE\n");
}

}  // namespace

BackupReport verify_all_files(BackupListing& listing, ShowProgress progress) {
    listing.read_clusters();
    const std::vector<std::uint64_t> times = list_since_times(listing.files(), listing.path());
    const auto since_ns = static_cast<std::int64_t>(times.empty() ? 0 : times.back());
    std::vector<std::string> damaged = listing.damaged_checkpoints();
    std::erase_if(damaged, [&](const std::string& path) {
        return listing.complete_checkpoint() != 0 && is_failed_download(listing.files(), path);
    });
    ClusterReport cluster{.warnings = listing.warnings(),
                          .missing_stop = listing.missing_stop_text()};
    StoreLifetimes lifetimes;
    std::string text;
    bool is_sound = true;
    bool is_newer = false;
    bool is_damaged = !damaged.empty();
    for (auto& [name, generations] : listing.stores()) {
        const auto shown =
            progress != nullptr
                ? progress("checking store", cluster.stores.size() + 1, listing.stores().size())
                : nullptr;
        nlohmann::ordered_json& report = cluster.stores.emplace_back(
            verify_generations(listing, name, since_ns, lifetimes, cluster.warnings));
        is_sound = is_sound && report["sound"] == true;
        for (const nlohmann::ordered_json& damage : report["damage"]) {
            const bool needs_upgrade =
                damage["what"].get<std::string>().ends_with(fsm::upgrade_advice);
            is_newer = is_newer || needs_upgrade;
            is_damaged = is_damaged || !needs_upgrade;
        }
        const BackupOrigin& origin = generations.rbegin()->second.origin();
        if (!listing.has_all_stores()) {
            report_stale_store(listing, cluster.warnings);
            report["directory"] = listing.path();
            report["warnings"] = cluster.warnings;
            text = backup_report_text(report) +
                   (origin.cluster_id == 0 ? "" : "It has " + origin.text() + ".\n");
            continue;
        }
        report["store"] = name;
        report["current"] = listing.checkpoint().contains(name);
        text += fmt::format(
            "store {}{}{}\n{}", name,
            origin.cluster_id == 0 ? "" : " of cluster " + hexadecimal(origin.cluster_id),
            report["current"] == true ? "" : " (not in the newest moment)",
            backup_report_text(report, "  "));
    }
    if (listing.has_all_stores()) {
        cluster.problems = checkpoint_problems(listing, damaged);
        report_periods(listing, since_ns, lifetimes, cluster);
        report_plan(listing, is_sound && cluster.problems.empty(), cluster);
    }
    is_sound = is_sound && cluster.problems.empty();
    return {
        listing.has_all_stores() ? cluster.json(listing.path(), is_sound) : cluster.stores.at(0),
        text + cluster.text() + backup_verdict(listing.path(), is_sound, is_damaged, is_newer),
        is_sound ? Expected<>() : Error::damaged("")};
}

BackupReport verify_one_moment(BackupListing& listing, const std::optional<Moment>& to,
                               ShowProgress progress, InDoubt in_doubt) {
    BackupReader reader(listing, progress, in_doubt);
    const auto check = [&]() -> Expected<> {
        if (listing.has_all_stores()) {
            RAFT_RETURN_IF_FAILED(reader.read_cluster(to, false));
        } else {
            RAFT_RETURN_IF_FAILED(reader.read_store("", to));
        }
        return {};
    };
    const Expected<> result = check();
    ClusterReport report{.warnings = reader.warnings(),
                         .missing_stop = listing.missing_stop_text()};
    if (!result) {
        report.problems.push_back(result.error().text);
    }
    for (const auto& [name, error] : listing.unlistable_stores()) {
        if (!reader.plans().contains(name)) {
            report.warnings.push_back(error.text);
        }
    }
    std::string text;
    for (const auto& [name, plan] : reader.plans()) {
        text += report_checked_store(listing, name, plan, report);
    }
    bool has_estimated_periods = false;
    if (listing.has_all_stores()) {
        // A check of another moment in a remote downloads only the files of that moment.
        has_estimated_periods = !report_quick_periods(listing, !to || !listing.is_remote(), report);
    } else {
        report.ranges = backup_ranges_json(listing.stores().at("").rbegin()->second);
        for (const nlohmann::ordered_json& range : report.ranges) {
            text += "it has files, not all of them checked, " + backup_range_text(range) + "\n";
        }
    }
    const std::string moment = !to          ? "the newest moment"
                               : to->utc_ns ? local_time_text(*to->utc_ns)
                                            : "index " + to->text();
    nlohmann::ordered_json json = report.json(listing.path(), result.has_value());
    json["checked"] = to ? to->text() : "newest";
    return {std::move(json),
            fmt::format("{}{}{}: {} {}; the files of other moments were not checked\n", text,
                        report.text(), printable(listing.path()), moment,
                        result ? "can be restored" : "CAN'T BE RESTORED"),
            result, has_estimated_periods};
}

}  // namespace cairn::server
