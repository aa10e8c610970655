//! The list of the built-in agents.

use crate::agents::{apache, drbd, filesystem, hook, mysql, nfs, observe, ocf, oracle, pgsql};
use crate::agents::{process, redis, samba, systemd, tomcat, validate_command, vip};
use crate::contract::{Agent, Call, Outcome, Parameters};
use crate::metadata::{MetaData, SettingsCheck, SettingsFault};

/// The functions of one [`Agent`].
pub(crate) struct Implementation {
    pub(crate) listen_setting: Option<&'static str>,
    pub(crate) meta_data: fn() -> MetaData,
    pub(crate) check_parameters: fn(&Parameters) -> Outcome,
    pub(crate) check_settings: fn(&SettingsCheck<'_>) -> Vec<SettingsFault>,
    pub(crate) run: fn(&Call) -> Outcome,
    pub(crate) run_optional: fn(&str, &Call) -> Outcome,
}

/// Names and code are kept in separate tables, so that a program that only needs the names
/// does not link the agents.
macro_rules! agents {
    ($($agent:ty,)+) => {
        const NAMES: &[(&str, bool)] = &[$((<$agent>::NAME, <$agent>::LISTED)),+];
        const IMPLEMENTATIONS: &[Implementation] = &[$(Implementation {
            listen_setting: <$agent>::LISTEN_SETTING,
            meta_data: <$agent>::meta_data,
            check_parameters: <$agent>::check_parameters,
            check_settings: <$agent>::check_settings,
            run: <$agent>::run,
            run_optional: <$agent>::run_optional,
        }),+];
    };
}

agents! {
    apache::Apache,
    drbd::Drbd,
    filesystem::Filesystem,
    hook::Hook,
    mysql::Mysql,
    mysql::managed::ocf_name::OcfMysql,
    nfs::Nfs,
    observe::command::CommandRole,
    oracle::Oracle,
    observe::oracle::OracleRole,
    pgsql::Pgsql,
    observe::pgsql::PgsqlRole,
    process::Process,
    process::batch_probe::BatchProbe,
    ocf::promotable::Promotable,
    ocf::service::OcfService,
    redis::Redis,
    redis::ocf_name::OcfRedis,
    samba::Samba,
    systemd::Systemd,
    tomcat::Tomcat,
    validate_command::ValidateCommand,
    vip::Vip,
}

pub(crate) fn find(name: &str) -> Option<&'static Implementation> {
    IMPLEMENTATIONS.get(NAMES.iter().position(|(known, _)| *known == name)?)
}

/// The built-in agents that `cluster.yaml` can name.
pub fn builtin_names() -> Vec<&'static str> {
    NAMES.iter().filter(|(_, listed)| *listed).map(|(name, _)| *name).collect()
}

/// Whether the bare name `name` refers to a built-in agent. `systemd` does not: it is written
/// `systemd:UNIT`.
pub fn is_builtin(name: &str) -> bool {
    name != systemd::NAME && NAMES.iter().any(|(known, _)| *known == name)
}

/// The meta-data of a built-in agent.
pub fn meta_data(name: &str) -> Option<MetaData> {
    find(name).map(|agent| (agent.meta_data)())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{RESERVED, committed};

    fn all() -> impl Iterator<Item = (&'static str, MetaData)> {
        NAMES.iter().map(|(name, _)| (*name, meta_data(name).expect(name)))
    }

    #[test]
    fn meta_data_are_valid_and_read_back_from_json_and_xml() {
        for (name, meta) in all() {
            assert_eq!(meta.name, name);
            assert!(meta.parameters.iter().all(|it| !RESERVED.contains(&&*it.name)), "{name}");
            assert!(meta.primary.iter().all(|primary| meta.parameter(primary).is_some()), "{name}");
            assert_eq!(MetaData::parse(&meta.to_json()).as_ref(), Ok(&meta));
            let from_xml = MetaData::parse(&meta.to_xml()).expect(name);
            let parameters = |meta: &MetaData| -> Vec<_> {
                let all = meta.parameters.iter();
                all.map(|it| (it.name.clone(), it.required, it.default.clone())).collect()
            };
            assert_eq!(parameters(&from_xml), parameters(&meta));
            assert_eq!(
                (from_xml.name, from_xml.primary, from_xml.short_description, from_xml.actions),
                (meta.name, meta.primary, meta.short_description, meta.actions)
            );
        }
        assert!(meta_data("nothing").is_none() && !is_builtin("nothing"));
    }

    /// A stored configuration without meta-data gets its meaning from `released_agents.json`.
    #[test]
    fn the_agents_of_earlier_releases_still_mean_the_same() {
        let known = all().filter_map(|(name, meta)| Some((meta, committed::assumed(name)?)));
        let known: Vec<_> = known.collect();
        assert_eq!(known.len(), 16);
        for (meta, released) in known {
            assert!(meta.means_the_same_as(released), "{:#?}", meta.for_cluster());
        }
    }
}
