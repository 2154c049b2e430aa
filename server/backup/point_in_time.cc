#include "server/backup/point_in_time.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/history/redo.h"
#include "fsm/snapshot/snapshot.h"
#include "server/backup/stores.h"
#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/history/record.h"

namespace cairn::server {
namespace {

// Calls `take` for each record after entry `after`, up to the end of entry `last`. False if a file
// is damaged or gone and no other has its records, or if `take` returns false, which rejects it.
template <class Take>
bool visit_backup_records(BackupDirectory& directory, fsm::Index after, fsm::Index last,
                          const Take& take) {
    for (fsm::Cursor place{after}; place < fsm::Cursor{last};) {
        const std::optional<BackupFile> file = directory.changes_after(place);
        if (!file) {
            return false;
        }
        const std::optional<v1::HistoryPart> part = directory.read_changes(*file);
        if (!part) {
            continue;
        }
        std::string_view rest = part->records();
        while (const std::optional<history::Record> record = history::take_record(rest)) {
            if (record->end > place && record->end.index <= last && !take(*record)) {
                directory.reject(*file, fmt::format("entry {} doesn't fit the state before it",
                                                    record->end.index));
                return false;
            }
        }
        place = file->last;
    }
    return true;
}

// Gets the first catalog and each later one, with the time from which it holds.
using CatalogVisitor = std::function<void(const fsm::Catalog&, std::int64_t utc_ns)>;

// The state after entry `index`. None if a file has been rejected.
std::optional<LoadedSnapshot> replay_from_base(BackupDirectory& directory, BackupFile base,
                                               fsm::Index index, const CatalogVisitor& visit = {}) {
    std::optional<LoadedSnapshot> backup = directory.read_base(base);
    if (!backup) {
        return std::nullopt;
    }
    fsm::Redo redo(backup->state);
    const auto apply = [&redo](const history::Record& record) {
        if (!record.is_event()) {
            return redo.add_side_effects(record.end.index, record.time_ns, record.body);
        }
        const std::optional<fsm::Event> event = history::event_of(record);
        return event && redo.add(*event);
    };
    // Records of a newer cluster version may fail to apply without being damaged.
    const auto is_newer = [&state = backup->state] {
        return state.version() > fsm::latest_version;
    };
    // An entry's command runs when the next entry begins.
    auto end_entry = [&, &state = backup->state, seen = fsm::SharedCatalog(),
                      entry_ns = base.time_ns](std::int64_t next_ns) mutable {
        if (visit && seen != state.catalog()) {
            seen = state.catalog();
            visit(*seen, entry_ns);
        }
        entry_ns = next_ns;
    };
    const auto take = [&](const history::Record& record) {
        const bool fits = is_newer() || apply(record) || is_newer();
        end_entry(record.time_ns);
        return fits;
    };
    if (!visit_backup_records(directory, base.last.index, index, take)) {
        return std::nullopt;
    }
    const fsm::Index applied = backup->state.applied_index();
    if (!redo.finish() || is_newer()) {
        directory.reject(directory.changes_after({applied - 1}).value_or(base),
                         is_newer()
                             ? fsm::newer_version_text(backup->state.version())
                             : fmt::format("entry {} doesn't fit the state before it", applied));
        return std::nullopt;
    }
    end_entry(0);
    backup->meta.last_included_index = applied;
    backup->meta.last_included_stamp_ns = backup->state.time_ns();
    return backup;
}

history::LocatedTime meanings_in_backup(const BackupDirectory& directory, const Moment& moment) {
    if (!moment.utc_ns) {
        return {{moment.index, moment.index}};
    }
    const BackupFile oldest = directory.bases().empty() ? BackupFile() : directory.bases().front();
    return directory.timeline()
        .find(moment, {oldest.last, oldest.time_ns})
        .value_or(history::LocatedTime{{.last = 0}});
}

// Says which entries belong to the moment.
history::StampedTime locate_in_backup(const BackupDirectory& directory, const Moment& moment) {
    return meanings_in_backup(directory, moment).time;
}

// Without a record up to that time, the indexes are that of the first full backup. Returns nullopt
// if a file has been rejected.
std::optional<MomentMeanings::Meaning> meaning_of(BackupDirectory& directory,
                                                  const history::StampedTime& time) {
    const std::vector<BackupRange> ranges = directory.ranges();
    BackupRange range = ranges.front();
    for (const BackupRange& each : ranges) {
        range = time.includes(each.first_index, each.first_ns) ? each : range;
    }
    MomentMeanings::Meaning found{range.first_index, range.first_index};
    const auto take = [&](const history::Record& record) {
        if (time.includes(record.end.index, record.time_ns)) {
            found.last_entry = record.end.index;
            found.last_change = record.is_event() ? record.end.index : found.last_change;
        }
        return true;
    };
    const fsm::Index last = std::min(time.last, range.last_index());
    return visit_backup_records(directory, range.first_index, last, take) ? std::optional(found)
                                                                          : std::nullopt;
}

bool is_before_range(const BackupDirectory& directory, const Moment& moment,
                     const BackupRange& range) {
    return !locate_in_backup(directory, moment).includes(range.first_index, range.first_ns);
}

// Times count in whole milliseconds or seconds, as they are shown.
bool is_after_range(const BackupDirectory& directory, const Moment& moment,
                    const BackupRange& range) {
    const history::StampedTime time = locate_in_backup(directory, moment);
    const std::int64_t unit_ns = moment.is_whole_second ? ns_per_s : ns_per_ms;
    return time.first > range.last_index() || (moment.utc_ns && time.last >= range.last_index() &&
                                               time.stamp_ns / unit_ns > range.last_ns / unit_ns);
}

std::optional<BackupRange> backup_range_with(const BackupDirectory& directory,
                                             const Moment& moment) {
    std::optional<BackupRange> found;
    for (const BackupRange& range : directory.ranges()) {
        if (!is_before_range(directory, moment, range) &&
            !is_after_range(directory, moment, range)) {
            found = range;
        }
    }
    return found;
}

// The newest base of the range at or before a moment in it.
BackupFile base_before(const BackupDirectory& directory, const BackupRange& range,
                       const Moment& moment) {
    const history::StampedTime time = locate_in_backup(directory, moment);
    BackupFile found;
    for (const BackupFile& base : directory.bases()) {
        if (base.last <= range.end && time.includes(base.last.index, base.time_ns)) {
            found = base;
        }
    }
    return found;
}

// The last entry for which this base is the newest.
fsm::Index last_index_of_base(const BackupDirectory& directory, const BackupFile& base) {
    const std::optional<BackupRange> range = backup_range_with(directory, {base.last.index});
    const fsm::Index last = range ? range->last_index() : base.last.index;
    const auto next = std::ranges::upper_bound(directory.bases(), base);
    return next == directory.bases().end() ? last : std::min(last, next->last.index);
}

// A write that was in progress can have an earlier time than the name of the preceding file, by up
// to this much.
constexpr std::int64_t name_lead_ns_max = ns_per_s;

// Returns the files that lead from the base to the moment, in order.
std::vector<BackupFile> changes_up_to(const BackupDirectory& directory, const BackupFile& base,
                                      const Moment& moment) {
    const history::StampedTime time = locate_in_backup(directory, moment);
    const fsm::Cursor end{std::min(time.last, last_index_of_base(directory, base))};
    std::vector<BackupFile> files;
    for (BackupFile file = base;
         file.last < end && time.includes(file.last.index, file.time_ns - name_lead_ns_max);) {
        const std::optional<BackupFile> next = directory.changes_after(file.last);
        if (!next) {
            break;
        }
        file = files.emplace_back(*next);
    }
    return files;
}

// Returns nullopt if a file has been rejected.
std::optional<fsm::Index> last_index_at(BackupDirectory& directory, const MomentFiles& files) {
    if (!files.moment.utc_ns) {
        return files.moment.index;
    }
    fsm::Index index = files.base.last.index;
    const history::StampedTime time = locate_in_backup(directory, files.moment);
    const auto take = [&](const history::Record& record) {
        index = time.includes(record.end.index, record.time_ns) ? record.end.index : index;
        return true;
    };
    const BackupRange read{.end =
                               files.changes.empty() ? files.base.last : files.changes.back().last};
    const fsm::Index last = std::min(last_index_of_base(directory, files.base), read.last_index());
    return visit_backup_records(directory, index, last, take) ? std::optional(index) : std::nullopt;
}

nlohmann::ordered_json backup_moment_json(fsm::Index index, std::int64_t utc_ns) {
    return {{"index", index}, {"time", rfc3339_text(utc_ns)}};
}

std::int64_t backup_moment_ns(const nlohmann::ordered_json& moment) {
    return parse_rfc3339(moment["time"].get<std::string>()).value_or(0);
}

std::string backup_moment_text(const nlohmann::ordered_json& moment, std::int64_t later_ns = 0) {
    return fmt::format("{} (index {})", local_time_text(backup_moment_ns(moment) + later_ns),
                       moment["index"].dump());
}

// Whether no moment since `since_ns` needs the file.
bool is_dispensable(const BackupFile& file, const std::vector<BackupRange>& ranges,
                    std::int64_t since_ns) {
    const auto replaces = [&](const BackupRange& range) {
        return file.last <= range.end &&
               (range.first_ns <= since_ns ||
                (fsm::Cursor{range.first_index} <= file.after && range.first_ns <= file.time_ns));
    };
    return std::ranges::any_of(ranges, replaces);
}

// The ranges, the holes and the damage that is known so far.
nlohmann::ordered_json describe_backup_directory(const BackupDirectory& directory,
                                                 std::int64_t since_ns,
                                                 std::vector<std::string>& warnings) {
    using Report = nlohmann::ordered_json;
    const Report ranges = backup_ranges_json(directory);
    Report holes = Report::array();
    Report erased = Report::array();
    Report damage = Report::array();
    const std::vector<BackupRange> found = directory.ranges();
    for (std::size_t next = 1; next < found.size(); ++next) {
        Report gap = {{"after", ranges[next - 1]["last"]}, {"before", ranges[next]["first"]}};
        if (const fsm::Index index = directory.forgotten_index(found[next - 1], found[next])) {
            gap["forgotten_index"] = index;
            erased.push_back(std::move(gap));
        } else if (found[next].first_ns > since_ns) {
            holes.push_back(std::move(gap));
        }
    }
    const std::vector<BackupFile>& changes = directory.changes();
    const bool has_expired =
        since_ns != 0 && std::ranges::all_of(changes, [since_ns](const BackupFile& file) {
            return file.time_ns <= since_ns;
        });
    // Expiry leaves only the changes that reach the first base, so the base of others is missing.
    if (since_ns != 0 && !found.empty() && found.front().first_ns > since_ns && !changes.empty() &&
        changes.front().last < fsm::Cursor{found.front().first_index}) {
        const std::int64_t from_ns = std::min(changes.front().time_ns, found.front().first_ns);
        holes.push_back({{"after", backup_moment_json(changes.front().after.index, from_ns)},
                         {"before", ranges.front()["first"]}});
    }
    if (!found.empty() && found.back().end < directory.newest() && !has_expired) {
        holes.emplace_back()["after"] = ranges.back()["last"];
    }
    for (const auto& [file, what] : directory.damage()) {
        if ((file.time_ns <= since_ns || directory.is_unavailable(file)) &&
            is_dispensable(file, found, since_ns)) {
            warnings.push_back(directory.path_of(file) + ": " + what +
                               "; the backup doesn't need the file");
        } else {
            damage.push_back({{"file", directory.path_of(file)}, {"what", what}});
        }
    }
    return {{"directory", directory.path()},
            {"sound", (!ranges.empty() || has_expired) && holes.empty() && damage.empty()},
            {"founding_id", hexadecimal(directory.founding_id())},
            {"ranges", ranges},
            {"erased", erased},
            {"holes", holes},
            {"damage", damage}};
}

Error refuse_backup_moment(const BackupDirectory& directory, const std::optional<Moment>& moment) {
    const std::vector<BackupRange> ranges = directory.ranges();
    // A range begins with a base, so damaged changes can't hide an earlier one.
    const bool has_damaged_base = std::ranges::any_of(
        directory.damage(), [](const auto& each) { return each.first.is_base; });
    const bool is_outside =
        moment && !ranges.empty() &&
        ((!has_damaged_base && is_before_range(directory, *moment, ranges.front())) ||
         (is_after_range(directory, *moment, ranges.back()) &&
          ranges.back().end == directory.newest()));
    const std::optional<BackupGap> gap = moment ? gap_with(directory, *moment) : std::nullopt;
    const bool is_erased = gap && directory.forgotten_index(gap->before, gap->after) != 0;
    std::string error =
        fmt::format("{}: can't restore {}: {}", directory.path(),
                    !moment          ? "the newest moment"
                    : moment->utc_ns ? local_time_text(*moment->utc_ns, !moment->is_whole_second)
                                     : "index " + moment->text(),
                    is_outside  ? "the backup doesn't reach that far"
                    : is_erased ? "the backup has a hole there, because cairn forget had erased "
                                  "changes before they were saved"
                                : "the backup has a hole there");
    if (!directory.damage().empty()) {
        const auto& [file, what] = *directory.damage().begin();
        error += fmt::format(" ({}: {})", file.name(), what);
    }
    const char* joint = "; choose a moment with --to, ";
    for (const nlohmann::ordered_json& range : backup_ranges_json(directory)) {
        error += std::exchange(joint, ", or ") + backup_range_text(range);
    }
    return {is_outside ? Error::Kind::invalid : Error::Kind::damaged,
            error + (ranges.empty() ? "; it has no intact .backup file" : "")};
}

}  // namespace

std::optional<BackupGap> gap_with(const BackupDirectory& directory, const Moment& moment) {
    const std::vector<BackupRange> ranges = directory.ranges();
    for (std::size_t next = 1; next < ranges.size(); ++next) {
        if (is_after_range(directory, moment, ranges[next - 1]) &&
            is_before_range(directory, moment, ranges[next])) {
            return BackupGap{ranges[next - 1], ranges[next]};
        }
    }
    return std::nullopt;
}

BaseSpan span_of_base(const BackupDirectory& directory, const BackupFile& base) {
    const BackupRange range =
        backup_range_with(directory, {base.last.index}).value_or(BackupRange());
    const auto next = std::ranges::upper_bound(directory.bases(), base);
    const bool is_last = next == directory.bases().end() || next->last > range.end;
    return {{base.time_ns, is_last ? range.last_ns : next->time_ns},
            changes_up_to(directory, base, {last_index_of_base(directory, base)})};
}

void verify_from_base(BackupDirectory& directory, const BackupFile& base,
                      StoreLifetimes& lifetimes) {
    std::map<std::string, std::int64_t> began_ns;  // the stores that exist
    const auto on_catalog = [&](const fsm::Catalog& catalog, std::int64_t utc_ns) {
        std::map<std::string, std::int64_t> ended = std::exchange(began_ns, {});
        for (const std::string& name : store_names(catalog)) {
            const auto earlier = ended.extract(name);
            began_ns[name] = earlier ? earlier.mapped() : utc_ns;
        }
        for (const auto& [name, first_ns] : ended) {
            lifetimes[name].push_back({first_ns, utc_ns});
        }
    };
    replay_from_base(directory, base, last_index_of_base(directory, base), on_catalog);
    on_catalog({}, span_of_base(directory, base).period.last_ns);
}

bool has_doubtful_times(const BackupDirectory& directory) {
    std::vector<BackupFile> files = directory.all_files();
    std::ranges::sort(files, {},
                      [](const BackupFile& file) { return std::pair(file.last, file.time_ns); });
    const auto goes_back = [](const BackupFile& file, const BackupFile& next) {
        return next.time_ns < file.time_ns - name_lead_ns_max;
    };
    return directory.has_clock_jump() ||
           std::ranges::adjacent_find(files, goes_back) != files.end();
}

Expected<MomentFiles> plan_moment(const BackupDirectory& directory,
                                  const std::optional<Moment>& moment) {
    const std::vector<BackupRange> ranges = directory.ranges();
    if (ranges.empty() || (!moment && ranges.back().end < directory.newest())) {
        return refuse_backup_moment(directory, moment);
    }
    const Moment wanted = moment.value_or(Moment{ranges.back().last_index()});
    const std::optional<BackupRange> range = backup_range_with(directory, wanted);
    if (!range) {
        return refuse_backup_moment(directory, moment);
    }
    const BackupFile base = base_before(directory, *range, wanted);
    return MomentFiles{wanted, *range, base, changes_up_to(directory, base, wanted)};
}

Expected<InDoubt> parse_in_doubt(const std::string& text) {
    if (text != "earlier" && text != "later") {
        return Error::invalid(in_quotes(text) + " is neither earlier nor later");
    }
    return text == "earlier" ? InDoubt::earlier : InDoubt::later;
}

Expected<std::optional<MomentMeanings>> find_meanings(BackupDirectory& directory,
                                                      const MomentFiles& files) {
    const auto [time, other_time] = meanings_in_backup(directory, files.moment);
    if (!other_time) {
        return std::optional(MomentMeanings());
    }
    const std::size_t damaged_files = directory.damage().size();
    const auto stamped = meaning_of(directory, time);
    const auto other = stamped ? meaning_of(directory, *other_time) : std::nullopt;
    if (stamped && other) {
        return std::optional(MomentMeanings{*stamped, *other});
    }
    if (directory.damage().size() == damaged_files) {
        return refuse_backup_moment(directory, files.moment);
    }
    return std::optional<MomentMeanings>();
}

std::optional<LoadedSnapshot> replay_moment(BackupDirectory& directory, const MomentFiles& files) {
    const std::optional<fsm::Index> index = last_index_at(directory, files);
    if (!index || !backup_range_with(directory, {*index})) {
        return std::nullopt;
    }
    return replay_from_base(directory, base_before(directory, files.range, {*index}), *index);
}

nlohmann::ordered_json verify_backup_directory(BackupDirectory& directory, std::int64_t since_ns,
                                               StoreLifetimes& lifetimes,
                                               std::vector<std::string>& warnings) {
    // The newest come first, because a running backup soon merges them. A rejection lists the
    // directory again, which can show more files.
    while (
        !std::ranges::all_of(std::vector(directory.changes().rbegin(), directory.changes().rend()),
                             [&](const BackupFile& file) { return directory.inspect(file); })) {
    }
    // An older base has to reach further if a newer one is damaged.
    const std::vector<BackupFile> bases = directory.bases();
    for (auto base = bases.rbegin(); base != bases.rend(); ++base) {
        verify_from_base(directory, *base, lifetimes);
    }
    return describe_backup_directory(directory, since_ns, warnings);
}

nlohmann::ordered_json backup_ranges_json(const BackupDirectory& directory) {
    nlohmann::ordered_json ranges = nlohmann::ordered_json::array();
    for (const BackupRange& range : directory.ranges()) {
        ranges.push_back({{"first", backup_moment_json(range.first_index, range.first_ns)},
                          {"last", backup_moment_json(range.last_index(), range.last_ns)}});
    }
    return ranges;
}

// The text has whole seconds, so the first time is rounded up to one that --to accepts.
std::string backup_range_text(const nlohmann::ordered_json& range) {
    const std::int64_t span_ns = backup_moment_ns(range["last"]) - backup_moment_ns(range["first"]);
    return "from " + backup_moment_text(range["first"], std::min(span_ns, ns_per_s - 1)) + " to " +
           backup_moment_text(range["last"]);
}

std::string backup_report_text(const nlohmann::ordered_json& report, const std::string& indent) {
    std::string text;
    for (const nlohmann::ordered_json& range : report["ranges"]) {
        text += indent + "can restore " + backup_range_text(range) + "\n";
    }
    if (report["ranges"].empty() && report["sound"] == false) {
        text += indent + "problem: there is no intact .backup file, so nothing can be restored\n";
    }
    for (const nlohmann::ordered_json& gap : report["erased"]) {
        text += fmt::format(
            "{}erased: after {}, before {}; cairn forget had erased the changes up to index {} "
            "before they were saved\n",
            indent, backup_moment_text(gap["after"]), backup_moment_text(gap["before"]),
            gap["forgotten_index"].dump());
    }
    for (const nlohmann::ordered_json& hole : report["holes"]) {
        text += indent + "problem: a hole after " + backup_moment_text(hole["after"]) +
                (hole.contains("before") ? ", before " + backup_moment_text(hole["before"])
                                         : "; the later changes can't be restored") +
                "\n";
    }
    for (const nlohmann::ordered_json& damage : report["damage"]) {
        text +=
            indent + fmt::format("problem: {}: {}\n", printable(damage["file"].get<std::string>()),
                                 printable(damage["what"].get<std::string>()));
    }
    return text;
}

}  // namespace cairn::server
