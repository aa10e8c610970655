//! Finds out whether AppArmor or SELinux forbids something that a group needs.

pub mod apparmor;
pub mod selinux;
