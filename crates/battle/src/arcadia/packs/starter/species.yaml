# Species of the starter pack, one for each element. All stats of one add up to about 500.

- id: pet_brandlet
  num: 1
  element: Fire
  baseStats: {hp: 78, atk: 96, def: 70, spa: 92, spd: 70, spe: 94}
  genderRatio: [50, 50]
  heightRange: [0.4, 0.7]
  weightRange: [6, 11]
  learnable_skills:
    - {skill_id: skill_cinder_flick, level: 1, hidden: false}
    - {skill_id: skill_kiln_breath, level: 8, hidden: false}
    - {skill_id: skill_warm_up, level: 14, hidden: false}
    - {skill_id: skill_spark_volley, level: 22, hidden: false}
    - {skill_id: skill_furnace_charge, level: 30, hidden: false}
    - {skill_id: skill_hearth_unbound, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_ember_heart]
  emblem: [mark_emblem_torch]
- id: pet_pondril
  num: 2
  element: Water
  baseStats: {hp: 95, atk: 70, def: 92, spa: 88, spd: 95, spe: 65}
  genderRatio: [50, 50]
  heightRange: [0.5, 0.9]
  weightRange: [12, 20]
  learnable_skills:
    - {skill_id: skill_brook_slap, level: 1, hidden: false}
    - {skill_id: skill_spout_jet, level: 8, hidden: false}
    - {skill_id: skill_calm_pool, level: 14, hidden: false}
    - {skill_id: skill_rain_needles, level: 22, hidden: false}
    - {skill_id: skill_cataract_drop, level: 30, hidden: false}
    - {skill_id: skill_tide_of_ages, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_still_water]
  emblem: [mark_emblem_ripple]
- id: pet_mosskin
  num: 3
  element: Grass
  baseStats: {hp: 92, atk: 82, def: 96, spa: 80, spd: 90, spe: 62}
  genderRatio: [50, 50]
  heightRange: [0.3, 0.6]
  weightRange: [8, 14]
  learnable_skills:
    - {skill_id: skill_twig_rap, level: 1, hidden: false}
    - {skill_id: skill_pollen_gust, level: 8, hidden: false}
    - {skill_id: skill_take_root, level: 14, hidden: false}
    - {skill_id: skill_seed_salvo, level: 22, hidden: false}
    - {skill_id: skill_trunk_swing, level: 30, hidden: false}
    - {skill_id: skill_wildwood_rising, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_deep_root]
  emblem: [mark_emblem_leaf]
- id: pet_voltwick
  num: 4
  element: Electric
  baseStats: {hp: 70, atk: 74, def: 66, spa: 104, spd: 74, spe: 112}
  genderRatio: [50, 50]
  heightRange: [0.3, 0.5]
  weightRange: [3, 6]
  learnable_skills:
    - {skill_id: skill_static_nip, level: 1, hidden: false}
    - {skill_id: skill_arc_lash, level: 8, hidden: false}
    - {skill_id: skill_overhum, level: 14, hidden: false}
    - {skill_id: skill_quick_jolt, level: 22, hidden: false}
    - {skill_id: skill_capacitor_burst, level: 30, hidden: false}
    - {skill_id: skill_storm_cathedral, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_loose_spark]
  emblem: [mark_emblem_coil]
- id: pet_gravelo
  num: 5
  element: Ground
  baseStats: {hp: 100, atk: 108, def: 112, spa: 50, spd: 76, spe: 46}
  genderRatio: [50, 50]
  heightRange: [0.8, 1.3]
  weightRange: [70, 120]
  learnable_skills:
    - {skill_id: skill_pebble_kick, level: 1, hidden: false}
    - {skill_id: skill_silt_wave, level: 8, hidden: false}
    - {skill_id: skill_dig_in, level: 14, hidden: false}
    - {skill_id: skill_twin_boulders, level: 22, hidden: false}
    - {skill_id: skill_quarry_fall, level: 30, hidden: false}
    - {skill_id: skill_bedrock_verdict, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_deep_root]
  emblem: [mark_emblem_boulder]
- id: pet_rimeling
  num: 6
  element: Ice
  baseStats: {hp: 84, atk: 66, def: 80, spa: 98, spd: 92, spe: 78}
  genderRatio: [50, 50]
  heightRange: [0.4, 0.8]
  weightRange: [9, 17]
  learnable_skills:
    - {skill_id: skill_sleet_jab, level: 1, hidden: false}
    - {skill_id: skill_hoar_mist, level: 8, hidden: false}
    - {skill_id: skill_thin_ice, level: 14, hidden: false}
    - {skill_id: skill_shard_fan, level: 22, hidden: false}
    - {skill_id: skill_glacier_shove, level: 30, hidden: false}
    - {skill_id: skill_winter_without_end, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_still_water]
  emblem: [mark_emblem_frost]
- id: pet_gustine
  num: 7
  element: Wind
  baseStats: {hp: 76, atk: 88, def: 70, spa: 90, spd: 76, spe: 100}
  genderRatio: [50, 50]
  heightRange: [0.6, 1.0]
  weightRange: [2, 5]
  learnable_skills:
    - {skill_id: skill_draft_cut, level: 1, hidden: false}
    - {skill_id: skill_whirl_ring, level: 8, hidden: false}
    - {skill_id: skill_fair_breeze, level: 14, hidden: false}
    - {skill_id: skill_first_gust, level: 22, hidden: false}
    - {skill_id: skill_squall_hammer, level: 30, hidden: false}
    - {skill_id: skill_eye_of_the_gale, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_tail_breeze]
  emblem: [mark_emblem_ripple]
- id: pet_skirrow
  num: 8
  element: Flying
  baseStats: {hp: 74, atk: 100, def: 74, spa: 66, spd: 74, spe: 110}
  genderRatio: [50, 50]
  heightRange: [0.5, 0.8]
  weightRange: [4, 8]
  learnable_skills:
    - {skill_id: skill_wing_tip, level: 1, hidden: false}
    - {skill_id: skill_thermal_dive, level: 8, hidden: false}
    - {skill_id: skill_spread_wings, level: 14, hidden: false}
    - {skill_id: skill_peck_flurry, level: 22, hidden: false}
    - {skill_id: skill_skyfall_stoop, level: 30, hidden: false}
    - {skill_id: skill_horizon_breaker, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_tail_breeze]
  emblem: [mark_emblem_feather]
- id: pet_musefin
  num: 9
  element: Psychic
  baseStats: {hp: 82, atk: 54, def: 78, spa: 110, spd: 96, spe: 82}
  genderRatio: [50, 50]
  heightRange: [0.7, 1.1]
  weightRange: [15, 24]
  learnable_skills:
    - {skill_id: skill_stray_thought, level: 1, hidden: false}
    - {skill_id: skill_mind_ripple, level: 8, hidden: false}
    - {skill_id: skill_hush, level: 14, hidden: false}
    - {skill_id: skill_foreseen_blow, level: 22, hidden: false}
    - {skill_id: skill_dream_weight, level: 30, hidden: false}
    - {skill_id: skill_thousandfold_eye, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_clear_mind]
  emblem: [mark_emblem_mirror]
- id: pet_knucklo
  num: 10
  element: Fighting
  baseStats: {hp: 86, atk: 114, def: 84, spa: 50, spd: 78, spe: 86}
  genderRatio: [50, 50]
  heightRange: [1.0, 1.5]
  weightRange: [40, 62]
  learnable_skills:
    - {skill_id: skill_palm_check, level: 1, hidden: false}
    - {skill_id: skill_guard_breaker, level: 8, hidden: false}
    - {skill_id: skill_deep_breath, level: 14, hidden: false}
    - {skill_id: skill_one_two, level: 22, hidden: false}
    - {skill_id: skill_full_body_throw, level: 30, hidden: false}
    - {skill_id: skill_last_round_bell, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_ember_heart]
  emblem: [mark_emblem_boulder]
- id: pet_lumenette
  num: 11
  element: Light
  baseStats: {hp: 88, atk: 60, def: 80, spa: 104, spd: 98, spe: 76}
  genderRatio: [50, 50]
  heightRange: [0.3, 0.6]
  weightRange: [1, 3]
  learnable_skills:
    - {skill_id: skill_glint, level: 1, hidden: false}
    - {skill_id: skill_beam_weave, level: 8, hidden: false}
    - {skill_id: skill_soft_glow, level: 14, hidden: false}
    - {skill_id: skill_unerring_ray, level: 22, hidden: false}
    - {skill_id: skill_noon_lance, level: 30, hidden: false}
    - {skill_id: skill_first_dawn, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_clear_mind]
  emblem: [mark_emblem_torch]
- id: pet_duskit
  num: 12
  element: Shadow
  baseStats: {hp: 80, atk: 92, def: 72, spa: 92, spd: 72, spe: 98}
  genderRatio: [50, 50]
  heightRange: [0.4, 0.9]
  weightRange: [5, 9]
  learnable_skills:
    - {skill_id: skill_gloom_scratch, level: 1, hidden: false}
    - {skill_id: skill_umbra_coil, level: 8, hidden: false}
    - {skill_id: skill_long_shadow, level: 14, hidden: false}
    - {skill_id: skill_from_behind, level: 22, hidden: false}
    - {skill_id: skill_midnight_press, level: 30, hidden: false}
    - {skill_id: skill_moonless_hour, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_quiet_step]
  emblem: [mark_emblem_mirror]
- id: pet_drakelin
  num: 13
  element: Dragon
  baseStats: {hp: 92, atk: 100, def: 88, spa: 92, spd: 84, spe: 78}
  genderRatio: [50, 50]
  heightRange: [1.2, 2.1]
  weightRange: [80, 140]
  learnable_skills:
    - {skill_id: skill_scale_graze, level: 1, hidden: false}
    - {skill_id: skill_ember_roar, level: 8, hidden: false}
    - {skill_id: skill_old_pride, level: 14, hidden: false}
    - {skill_id: skill_claw_pair, level: 22, hidden: false}
    - {skill_id: skill_elder_tail, level: 30, hidden: false}
    - {skill_id: skill_crown_of_wyrms, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_old_blood]
  emblem: [mark_emblem_scale]
- id: pet_plainpaw
  num: 14
  element: Normal
  baseStats: {hp: 96, atk: 86, def: 84, spa: 72, spd: 86, spe: 80}
  genderRatio: [50, 50]
  heightRange: [0.6, 0.9]
  weightRange: [14, 22]
  learnable_skills:
    - {skill_id: skill_plain_bump, level: 1, hidden: false}
    - {skill_id: skill_loud_call, level: 8, hidden: false}
    - {skill_id: skill_short_rest, level: 14, hidden: false}
    - {skill_id: skill_head_start, level: 22, hidden: false}
    - {skill_id: skill_headlong_rush, level: 30, hidden: false}
    - {skill_id: skill_everything_at_once, level: 60, hidden: false}
  ability: [mark_ability_quiet_step]
  emblem: [mark_emblem_feather]
- id: pet_chitter
  num: 15
  element: Bug
  baseStats: {hp: 72, atk: 94, def: 98, spa: 60, spd: 82, spe: 92}
  genderRatio: [50, 50]
  heightRange: [0.2, 0.5]
  weightRange: [2, 6]
  learnable_skills:
    - {skill_id: skill_mandible_snap, level: 1, hidden: false}
    - {skill_id: skill_wing_hum, level: 8, hidden: false}
    - {skill_id: skill_harden_shell, level: 14, hidden: false}
    - {skill_id: skill_hundred_feet, level: 22, hidden: false}
    - {skill_id: skill_shell_ram, level: 30, hidden: false}
    - {skill_id: skill_swarm_chorus, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_loose_spark]
  emblem: [mark_emblem_leaf]
- id: pet_sandrift
  num: 16
  element: Desert
  baseStats: {hp: 90, atk: 84, def: 90, spa: 90, spd: 80, spe: 70}
  genderRatio: [50, 50]
  heightRange: [0.9, 1.4]
  weightRange: [30, 55]
  learnable_skills:
    - {skill_id: skill_grit_spit, level: 1, hidden: false}
    - {skill_id: skill_mirage_wave, level: 8, hidden: false}
    - {skill_id: skill_sand_veil, level: 14, hidden: false}
    - {skill_id: skill_certain_thirst, level: 22, hidden: false}
    - {skill_id: skill_dune_collapse, level: 30, hidden: false}
    - {skill_id: skill_sea_of_glass, level: 60, hidden: false}
    - {skill_id: skill_head_start, level: 1, hidden: true}
  ability: [mark_ability_old_blood]
  emblem: [mark_emblem_scale]
