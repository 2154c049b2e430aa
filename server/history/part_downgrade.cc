#include "server/history/part_downgrade.h"

#include <algorithm>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "fsm/history/redo.h"
#include "server/history/record.h"

namespace cairn::history {
namespace {

// Before fsm::freeze_version, only an administrator could delete a store.
void downgrade_deletion(const fsm::TokenTable& tokens, fsm::Index index,
                        server::v1::Command& command) {
    command.mutable_store()->set_remove(command.store().finish_deletion());
    for (const fsm::Token* const token : tokens.tokens()) {
        if (token->is_permanent_admin() && token->index < index) {
            command.set_sender(token->id);
        }
    }
}

// Clears a command whose effect a restore discards or sets anyway. An older release has no
// suspensions, and a newer one replays them from the original command.
void downgrade_command(fsm::Version version, const fsm::TokenTable& tokens, fsm::Index index,
                       server::v1::Command& command) {
    const server::v1::StoreCommand& store = command.store();
    if (command.has_freeze() || store.has_reserve() || store.has_release() ||
        store.has_own_name()) {
        command.Clear();
    } else if (command.has_version()) {
        command.mutable_version()->set_version(version);
    } else if (store.has_finish_deletion()) {
        downgrade_deletion(tokens, index, command);
    } else if (command.has_store()) {
        command.mutable_store()->clear_stores_max();
        command.mutable_store()->clear_keeps_max_bytes();
    }
}

// Returns false if `version` can't express the side effects.
bool append_downgraded_effects(fsm::Version version, const fsm::TokenTable& tokens,
                               bool keeps_users, const Record& record, std::string& out) {
    server::v1::SideEffects effects;
    server::v1::Command command;
    if (!effects.ParseFromString(std::string(record.body)) ||
        !command.ParseFromString(effects.command()) || fsm::Redo::version_of(command) <= version ||
        (keeps_users && command.has_users())) {
        out += record.bytes;
        return true;
    }
    downgrade_command(version, tokens, record.end.index, command);
    if (!command.has_version()) {
        effects.set_original_command(effects.command());
    }
    effects.set_command(command.SerializeAsString());
    append_record(record, effects.SerializeAsString(), out);
    return fsm::Redo::version_of(command) <= version;
}

// Leaves out the events of added TTLs, whose deadlines are also in the entry's side effects.
// Returns false if `version` can't express the events.
bool append_downgraded_events(fsm::Version version, bool keeps_comments, std::span<Record> records,
                              std::string& out) {
    const auto drop_comment = [&](Record& record) {
        return !keeps_comments && !std::exchange(record.comment, {}).empty();
    };
    const auto only_adds_ttl = [](const Record& record) {
        const auto event = record.kind == Record::Kind::updated ? event_of(record) : std::nullopt;
        return event && event->only_adds_ttl();
    };
    if (version >= fsm::ttl_events_version || std::ranges::none_of(records, only_adds_ttl)) {
        for (Record& record : records) {
            if (drop_comment(record)) {
                append_record(record, record.body, out);
            } else {
                out += record.bytes;
            }
        }
        return true;
    }
    std::vector<Record> kept(records.begin(), records.end());
    std::erase_if(kept, only_adds_ttl);
    for (std::uint32_t position = 0; Record & record : kept) {
        record.end.position = ++position;
        record.last_of_index = position == kept.size();
        drop_comment(record);
        append_record(record, record.body, out);
    }
    // The new positions wouldn't fit those in another part.
    return records.front().end.position == 1 && records.back().last_of_index;
}

}  // namespace

bool downgrade_part(fsm::Version version, const fsm::TokenTable& tokens,
                    server::v1::HistoryPart& part, bool keeps_users, bool keeps_comments) {
    const std::string original = std::exchange(*part.mutable_records(), {});
    std::string_view rest = original;
    fsm::TimedCursor reached;
    for (std::optional<Record> next = take_record(rest); next;) {
        const Record first = *next;
        std::vector<Record> events;
        for (; next && next->end.index == first.end.index; next = take_record(rest)) {
            if (next->is_event()) {
                events.push_back(*next);
            }
        }
        std::string entry;
        if ((!first.is_event() &&
             !append_downgraded_effects(version, tokens, keeps_users, first, entry)) ||
            !append_downgraded_events(version, keeps_comments || version >= fsm::comments_version,
                                      events, entry)) {
            encode_place(reached, *part.mutable_last());
            return reached.place.index != 0;
        }
        *part.mutable_records() += entry;
        reached = {{first.end.index}, first.time_ns};
    }
    *part.mutable_records() += rest;  // the client reports damage
    return true;
}

}  // namespace cairn::history
