// What one file must see through its own includes in order to compile alone. Reports what it
// sees only because an earlier file of the unit has included or declared it.
#pragma once

#include <algorithm>
#include <initializer_list>

#include <clang/AST/DeclCXX.h>
#include <clang/AST/DeclTemplate.h>

#include "tests/linters/plugin/include_graph.h"
#include "tests/linters/plugin/report.h"

namespace cairn::lint {

inline void report_missing(const clang::SourceManager& sources, clang::SourceLocation use,
                           const llvm::Twine& what, clang::SourceLocation origin) {
    report(sources, use,
           what + " is in " + sources.getPresumedLoc(origin).getFilename() +
               ", which this file doesn't include",
           "cairn-missing-include");
}

class Requirements {
 public:
    Requirements(const clang::SourceManager& sources, IncludeGraph& graph, File file)
        : sources_(sources), graph_(graph), file_(file) {}

    // Where the following requirements are reported.
    void move_to(clang::SourceLocation location) {
        if (location.isValid()) {
            location_ = location;
        }
    }

    bool sees(const clang::Decl& declaration) {
        return graph_.sees(file_, graph_.file_of(declaration.getLocation()));
    }

    bool sees_any_declaration(const clang::Decl& declaration) {
        for (const clang::Decl* each : declaration.redecls()) {
            if (sees(*each)) {
                return true;
            }
        }
        return false;
    }

    void declared(const clang::NamedDecl* named) {
        if (named == nullptr || !declared_.insert(named).second) {
            return;
        }
        const auto* function = named->getUnderlyingDecl()->getAsFunction();
        if (const auto* parent = llvm::dyn_cast<clang::TagDecl>(named->getDeclContext())) {
            defined(parent);
        } else if (!is_built_in(*named) && !sees_any_declaration(pattern_of(*named))) {
            missing("'" + named->getQualifiedNameAsString() + "'", best_origin_of(*named));
        }
        if (function != nullptr) {
            body_if_not_linked(*function);
        }
    }

    void complete(clang::QualType type) {
        if (!type.isNull()) {
            defined(type->getBaseElementTypeUnsafe()->getAsRecordDecl());
        }
    }

    // Templates such as std::vector accept an incomplete type until their members are used.
    void elements(const clang::CXXRecordDecl* owner) {
        const auto* instance = llvm::dyn_cast_or_null<Instance>(owner);
        if (instance == nullptr || !is_standard(*instance, {"vector", "unique_ptr", "deque", "list",
                                                            "set", "map", "unordered_map"})) {
            return;
        }
        for (const clang::TemplateArgument& argument : instance->getTemplateArgs().asArray()) {
            if (argument.getKind() == clang::TemplateArgument::Type) {
                destructible(argument.getAsType());
            }
        }
    }

    // For a file in which the compiler generates the destructor of an object.
    void destructible(clang::QualType type) {
        complete(type);
        const auto* record = type->getBaseElementTypeUnsafe()->getAsCXXRecordDecl();
        if (record == nullptr || !record->hasDefinition() || !destroyed_.insert(record).second) {
            return;
        }
        elements(record);
        const clang::CXXDestructorDecl* destructor = record->getDestructor();
        if (destructor == nullptr || !destructor->getCanonicalDecl()->isUserProvided() ||
            llvm::isa<Instance>(record)) {
            members_destructible(*record->getDefinition());
        }
    }

    void members_destructible(const clang::CXXRecordDecl& record) {
        for (const clang::CXXBaseSpecifier& base : record.bases()) {
            destructible(base.getType());
        }
        for (const clang::FieldDecl* field : record.fields()) {
            destructible(field->getType());
        }
    }

    // One report for each file that is missing.
    void missing(const llvm::Twine& what, const clang::Decl& origin) {
        if (reported_.insert(graph_.file_of(origin.getLocation())).second) {
            report_missing(sources_, location_, what, origin.getLocation());
        }
    }

    static bool is_standard(const clang::NamedDecl& named,
                            std::initializer_list<llvm::StringRef> names) {
        return named.isInStdNamespace() && named.getIdentifier() != nullptr &&
               std::find(names.begin(), names.end(), named.getName()) != names.end();
    }

 private:
    using Instance = clang::ClassTemplateSpecializationDecl;

    // The compiler declares these where they are first used.
    static bool is_built_in(const clang::NamedDecl& named) {
        return llvm::isa<clang::FunctionDecl>(named) && named.getMostRecentDecl()->isImplicit();
    }

    static const clang::Decl& pattern_of(const clang::NamedDecl& named) {
        const auto* function = llvm::dyn_cast<clang::FunctionDecl>(&named);
        if (function != nullptr && function->getPrimaryTemplate() != nullptr) {
            return *function->getPrimaryTemplate();
        }
        return named;
    }

    // The file with a forward declaration is rarely the one to include.
    static const clang::Decl& best_origin_of(const clang::NamedDecl& named) {
        const auto* generic = llvm::dyn_cast<clang::ClassTemplateDecl>(&named);
        const auto* tag = generic != nullptr ? generic->getTemplatedDecl()
                                             : llvm::dyn_cast<clang::TagDecl>(&named);
        if (tag != nullptr && tag->getDefinition() != nullptr) {
            return *tag->getDefinition();
        }
        return pattern_of(named);
    }

    // The linker can't take a template, or an inline or private function, from another unit.
    void body_if_not_linked(const clang::FunctionDecl& function) {
        const clang::FunctionDecl* pattern = function.getTemplateInstantiationPattern();
        const clang::FunctionDecl* body =
            (pattern != nullptr ? pattern : &function)->getDefinition();
        if (body == nullptr || body->isImplicit() ||
            sources_.isInSystemHeader(body->getLocation()) ||
            function.getTemplateSpecializationKind() > clang::TSK_ExplicitSpecialization) {
            return;
        }
        if ((pattern != nullptr || body->isInlined() || !body->isExternallyVisible()) &&
            !sees(*body)) {
            missing("the definition of '" + body->getQualifiedNameAsString() + "'", *body);
        }
    }

    void defined(const clang::TagDecl* tag) {
        tag = tag != nullptr ? tag->getDefinition() : nullptr;
        if (tag == nullptr || tag->isImplicit() || !defined_.insert(tag).second) {
            return;
        }
        const auto* record = llvm::dyn_cast<clang::CXXRecordDecl>(tag);
        const clang::TagDecl* pattern =
            record != nullptr ? record->getTemplateInstantiationPattern() : nullptr;
        const clang::TagDecl& written = pattern != nullptr ? *pattern : *tag;
        if (!sees(written)) {
            missing("the definition of '" + written.getQualifiedNameAsString() + "'", written);
        } else if (pattern != nullptr) {
            // The file instantiates the template, so it needs the T of a std::optional<T>.
            for (const clang::CXXBaseSpecifier& base : record->bases()) {
                complete(base.getType());
            }
            for (const clang::FieldDecl* field : record->fields()) {
                complete(field->getType());
            }
        }
    }

    const clang::SourceManager& sources_;
    IncludeGraph& graph_;
    File file_;
    clang::SourceLocation location_;
    llvm::DenseSet<const clang::Decl*> declared_, defined_, destroyed_;
    llvm::DenseSet<File> reported_;
};

}  // namespace cairn::lint
