#include "server/client/export/defaults.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include <boost/algorithm/string/case_conv.hpp>

#include "server/client/documents/setting.h"
#include "server/client/files/git_ignored.h"

namespace cairn::client::exporting {
namespace {

// Two names are the same setting if they share one of these.
std::vector<std::string> spellings_of(const std::string& name, bool is_setting) {
    if (!is_setting) {
        return {name};
    }
    std::string dotnet = boost::to_lower_copy(name);
    std::ranges::replace(dotnet, ':', '/');
    // Spring's names begin with a small letter.
    const bool is_capital = std::isupper(static_cast<unsigned char>(name[0])) != 0;
    return {"dotnet " + dotnet, (is_capital ? "dotted " : "spring ") + property_of(name)};
}

std::vector<std::string> spellings_of_folders(const std::string& name, bool is_setting) {
    std::vector<std::string> spellings;
    for (std::size_t end = 0; (end = name.find('/', end)) != std::string::npos; ++end) {
        spellings.push_back(spellings_of(name.substr(0, end), is_setting).front());
    }
    return spellings;
}

std::string with_slashes(const std::string& name) {
    std::string result = name.substr(0, name.find('['));
    std::ranges::replace(result, '.', '/');
    return result;
}

}  // namespace

Values with_defaults(std::vector<Values> folders, bool are_settings) {
    Values all = std::move(folders.front());
    std::set<std::string> respelled;
    for (std::size_t i = 1; i < folders.size(); ++i) {
        std::set<std::string> values;
        std::set<std::string> parents;
        std::set<std::string> exact;
        for (const auto& [name, bytes] : all) {
            exact.insert(with_slashes(name));
            std::ranges::move(spellings_of(name, are_settings),
                              std::inserter(values, values.end()));
            std::ranges::move(spellings_of_folders(name, are_settings),
                              std::inserter(parents, parents.end()));
        }
        const auto is_value = [&](const std::string& name) { return values.contains(name); };
        std::erase_if(folders[i], [&](const auto& value) {
            const std::vector<std::string> own = spellings_of(value.first, are_settings);
            if (std::ranges::any_of(own, is_value) && !exact.contains(with_slashes(value.first))) {
                respelled.insert(value.first);
            }
            return std::ranges::any_of(own, is_value) || parents.contains(own.front()) ||
                   std::ranges::any_of(spellings_of_folders(value.first, are_settings), is_value);
        });
        all.merge(folders[i]);
    }
    if (!respelled.empty()) {
        throw Failure("nothing was written, because only Spring or .NET would take the defaults " +
                      listed_paths(respelled) +
                      " for settings that the folder has; spell them alike, or rename them");
    }
    return all;
}

}  // namespace cairn::client::exporting
